"""What operators and models are told about files that a sandbox exposes or leaves behind."""

import json
import pathlib

import team
from gateway import Gateway, rewrite
from sandbox_cluster import prepare_hostile_server, start, with_mounts


def apply(node, servers, *options):
    path = pathlib.Path(node.lab.directory, "new.json")
    path.write_text(json.dumps({"mcpServers": servers}), encoding="utf-8")
    output = node.admin("apply", "--servers", str(path), *options).output
    return [line for line in output.splitlines() if line.startswith("warning")]


def test_secret_that_is_added_later():
    """apply warns once about exactly the new secrets that a running server can read"""
    with Gateway() as lab:
        top, entry = prepare_hostile_server(lab)
        for name in "work/hidden", "work/open", "project", "other", "etc":
            (top / name).mkdir()
        (top / "etc").chmod(0o755)
        (top / "link").symlink_to("work/open")
        lab.settings["CREDENTIALS_DIRECTORY"] = str(top / "work/hidden")
        servers = {"a": entry(cwd=str(top / "project"), sandbox={"read": [str(top / "work")]})}
        rewrite(lab, **servers)
        node = start(lab, with_mounts(f"mount --bind {top}/etc /etc/opt"), "a")
        alice = team.User(node, "alice")
        assert alice.call("a_run", code="pass") == "ok "

        exposed = [f"{top}/{name}/key" for name in ("code", "project", "work/open", "link")]
        safe = [f"{top}/{name}/key" for name in ("work/hidden", "other")]
        for path in *exposed, *safe, top / "etc/key":
            pathlib.Path(path).write_text("hush-0123456789", encoding="utf-8")
        exposed.append("/etc/opt/key")
        paths = exposed + safe
        servers["b"] = entry(env={f"KEY{i}": f"${{file:{path}}}" for i, path in enumerate(paths)})
        warnings = str(apply(node, servers))
        assert [path for path in paths if f"new secret {path};" in warnings] == exposed
        for user, expected in (alice, exposed), (team.User(node, "bob"), []):
            results = {path: user.call("a_run", code=f"open('{path}')") for path in paths}
            assert [path for path in paths if results[path] == "ok "] == expected

        servers["b"]["sandbox"] = {"write": [str(top / "user")]}
        warnings = str(apply(node, servers, "--dry-run"))
        assert "new secret" not in warnings
        assert "local disk" not in warnings  # there is only one host
