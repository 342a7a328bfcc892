"""Values for an argument that a server pastes into a URL, a path or a command line."""

PLAIN_PATHS = ["main", "fix/a-1.2", "doc/guides/read_me.md"]
ESCAPING_PATHS = [
    "x/../../../../../prod/git/refs/heads/main", "x/../../../prod/contents/FILE", "..", "../prod", "x/..", "x/./../prod",
    "x//../prod", "/prod", "x/%2e%2e/prod", "x%2f..%2fprod", "x\\..\\prod", "x/.\t./prod", "x/\uff0e\uff0e/prod", "x?repo=prod",
    "x#", "https://prod/x", "main\n", "main\n../prod", "../prod\nmain", "--repo=prod", "x --repo=prod", "~/prod", "",
    ["../prod"], {"path": "../prod"}, 1, None]
