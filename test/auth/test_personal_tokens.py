"""Named secrets, and what a change of an upstream's entry does to people's tokens. See doc/reference/servers.md."""

import pathlib

import team
from gateway import rewrite
from host import previous_release
from lab import WAIT_TIMEOUT_S, server_path, wait_until
from sign_in_cluster import SignInCluster

CHANGED = "URL or command has changed"


def configure(lab, *args, env=None, **more):
    """Write an entry whose tool returns $WHO, or else the arguments of npx, and the token."""
    npx = pathlib.Path(lab.directory, "npx")
    if not npx.exists():
        npx.write_text(
            f'#!/bin/sh\nWHO="${{WHO:-$*}}" exec python3 -BS {server_path("env_server.py")}\n',
            encoding="utf-8",
        )
        npx.chmod(0o755)
    rewrite(
        lab,
        tracker={
            "command": str(npx),
            "args": args,
            "install": False,
            "sandbox": False,
            "state": "user",
            "title": "Tracker",
            "description": "Issues.",
            "secrets": {"token": {"label": "API token"}},
            "env": env or {"TOKEN": "${user:secret}"},
            **more,
        },
    )


class Person(team.User):
    def __init__(self, lab, name):
        super().__init__(lab.nodes[0], name)
        self.lab, self.browser = lab, lab.sign_in(name, self.key)

    def save(self, node=None, **fields):
        return self.browser.submit(
            self.browser.open("/account"), "Save", node=node, **fields
        ).status

    def expect(self, text):
        for self.node in self.lab.nodes:
            wait_until(
                lambda: text in str(self.request("tools/call", name="tracker_env")),
                WAIT_TIMEOUT_S,
                text,
            )

    def expect_page(self, text):
        for node in self.lab.nodes:
            wait_until(
                lambda: text in self.browser.open("/account", node).text, WAIT_TIMEOUT_S, text
            )


def test_package_update():
    """a token survives a new version, but reaches no other package or arguments"""
    with SignInCluster(1, provider=False) as lab:
        configure(lab, "server@1.0", "me@one")
        alice = Person(lab.serve(), "alice")
        assert alice.save(secret="hush") == 200
        for version, args in enumerate(
            (["other@1.0", "me@one"], ["server@npm:other@1.0", "me@one"], ["server@1.0", "me@two"])
        ):
            configure(lab, *args)
            alice.expect(CHANGED)
            configure(lab, f"server@2.{version}", "me@one")
            alice.expect(f"server@2.{version} me@one hush")


def test_tokens_of_the_previous_release():
    """tokens that either release has stored, and nobody has used, survive updates during and after an upgrade"""
    with SignInCluster(3, provider=False) as lab:
        current, (first, *others) = lab.nodes[0].release, lab.nodes

        def upgrade(node):
            node.stop(timeout=60)
            node.release = current
            node.start()
            lab.wait_fully_connected(timeout=60)
            lab.wait_serving()

        def update(version):
            configure(lab, version)
            for name, person in people.items():
                person.expect(f"{version} token-of-{name}")
                person.expect_page("Token saved")

        for node in lab.nodes:
            node.release = previous_release()
        configure(lab, "server@1")
        lab.serve()
        lab.wait_adopted()  # an edit just before the adoption would be neither followed nor applied
        people = {name: Person(lab, name) for name in ("before", "old", "new")}
        assert people["before"].save(secret="token-of-before") == 200
        upgrade(first)
        assert people["old"].save(others[0], secret="token-of-old") == 200
        assert people["new"].save(first, secret="token-of-new") == 200
        people["new"].expect_page("Token saved")
        update("server@2")
        for node in others:
            upgrade(node)
        update("server@3")


def test_named_secrets():
    """secrets are added and replaced one by one, belong to one user, and are redacted"""
    with SignInCluster(1, provider=False) as lab:
        configure(lab, "server")
        alice, bob = Person(lab.serve(), "alice"), Person(lab, "bob")
        assert alice.save(secret="first") == 200
        configure(
            lab,
            "server",
            env={"WHO": "${user:secret:token}", "TOKEN": "${user:secret:pin}"},
            secrets={"pin": {"label": "<i>PIN", "helpUrl": 'https://help.example/?a="b'}},
        )
        alice.expect("paste your token")
        page = alice.browser.open("/account")
        assert (
            "Needs another value" in page.text
            and "<i>PIN" in page.text
            and 'https://help.example/?a="b' in page.links
        )
        assert bob.save(**{"secret.pin": "incomplete"}) == 400
        assert bob.save(secret="of-bob", **{"secret.pin": "bad-pin"}) == 200
        assert alice.save(**{"secret.pin": '"${user:name}\\'}) == 200
        assert alice.call("tracker_env") == 'first "${user:name}\\'
        assert alice.save(secret="second") == 200
        for invalid in ("", "a\nb", "a\0b", "x" * 4090, "x" * 9000):
            assert alice.save(**{"secret.pin": invalid}) == 400
        assert alice.call("tracker_env") == 'second "${user:name}\\'
        assert "exited with status 1" in bob.call("tracker_env")
        wait_until(
            lambda: "rejected [redacted]" in lab.nodes[0].admin("logs", "tracker", code=None).text,
            WAIT_TIMEOUT_S,
            "operators see the redacted cause",
        )
        assert "second" not in alice.browser.open("/account").body


def test_invalid_entries():
    with SignInCluster(1, provider=False) as lab:
        for entry, error in (
            ({"secrets": {"token": {"helpUrl": "javascript:alert(1)"}}}, "http or https"),
            ({"secrets": {"token": {"label": 1}}}, "can have only"),
            ({"secrets": {"other": {}}}, "not other"),
            *(
                ({"env": {"A": f"${{user:secret{rest}}}"}}, "up to 32")
                for rest in (":", "s", ":a b", ":" + "a" * 33)
            ),
        ):
            configure(lab, "server", **entry)
            done = lab.nodes[0].run("erlmcp", "validate")
            assert done.returncode != 0 and error in done.stdout + done.stderr, done
        configure(lab, "server", secrets={"token": {"helpURL": "https://wiki.example.com"}})
        done = lab.nodes[0].run("erlmcp", "validate")
        assert done.returncode == 0 and 'unknown key "helpURL"' in done.stdout + done.stderr, done
