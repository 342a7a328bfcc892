"""What one user does to an upstream does not affect the others. See doc/concepts/isolation.md."""

import pathlib
import tempfile

import team
from gateway import Gateway
from lab import server_path, wait_until
from scrape import Metrics


def fragile_lab(size, env=None, **entry):
    lab = Gateway(
        size,
        fragile={
            "command": "python3",
            "args": [server_path("fragile_server.py")],
            "prefix": "",
            "env": {"NODE": "${NODE_INDEX}", **(env or {})},
            **entry,
        },
    )
    lab.settings.update(team.SETTINGS)
    for index, node in enumerate(lab.nodes):
        node.settings["NODE_INDEX"] = str(index)
    return lab


def new_session(user, **capabilities):
    return team.User(user.node, user.name, key=user.key).initialize(**capabilities)


def test_failed_start():
    """a user's failed starts neither delay nor move another's instances, but a broken upstream still moves"""
    with fragile_lab(3) as lab:
        lab.serve("fragile").wait_fully_connected()
        alice, bob = (team.User(lab.nodes[0], name) for name in ("alice", "bob"))
        wait_until(
            lambda: new_session(alice).call("node") == "0", 60, "the entry node runs the upstream"
        )
        for _ in range(3):
            assert "exited with status" in new_session(bob, sampling="private text").call("node")
            assert new_session(alice).call("node") == "0"
        assert not any(node.log.grep("private text") for node in lab.nodes[1:])

        pathlib.Path(lab.directory, "broken-0").touch()
        # The first session may get a spare that started earlier.
        wait_until(
            lambda: new_session(alice).call("node") in ("1", "2"),
            60,
            "instances move to other nodes",
        )
        wait_until(
            lambda: len(lab.log.grep("DATABASE_URL")) >= 3, 60, "the node retries without a client"
        )


def test_failed_calls():
    """one user's errors do not make an upstream failing while another succeeds, but two users' do"""

    def failing_after(failures):
        def scrape():
            metrics = Metrics(node)
            return (
                metrics.value("erlmcp_upstream_call_failures_total", server="fragile") == failures
                and metrics
            )

        return wait_until(scrape, 60, "the calls are counted").value(
            "erlmcp_upstream_failing", server="fragile"
        )

    with fragile_lab(1, state="user") as lab:
        node = lab.serve("fragile").nodes[0]
        alice, bob = (team.User(node, name) for name in ("alice", "bob"))
        for _ in range(8):
            assert alice.call("node") == "0"
            for _ in range(3):
                assert "error" in bob.request(
                    "tools/call", name="quote", arguments={"text": "no", "how": "error"}
                )
        assert failing_after(24) == 0
        assert "error" in alice.request(
            "tools/call", name="quote", arguments={"text": "no", "how": "error"}
        )
        assert failing_after(25) == 1


def test_interrupted_read():
    """a read-only call whose process dies and cannot restart is not said not to have run"""
    with fragile_lab(1, {"READ_ONLY": "1"}, state="user") as lab:
        user = team.User(lab.serve("fragile").nodes[0], "alice")
        error = user.call("quote", how="break")
        assert "exited with status 1" in error
        assert "did not run" not in error
        assert "The call did not run" in user.call("quote", how="break")


def test_redaction_confirms_no_guesses():
    """results and errors hide the user's own secret, and do not reveal which guess is another's"""
    with tempfile.TemporaryDirectory() as secrets:
        for name in ("alice", "bob"):
            pathlib.Path(secrets, name).write_text(f"password-of-{name}", encoding="ascii")
        with fragile_lab(
            1,
            {"TOKEN": "${user:file:%s}" % secrets},
            state="user",
            discovery={"TOKEN": "password-of-catalog"},
        ) as lab:
            node = lab.serve("fragile").nodes[0]
            alice, bob = (team.User(node, name) for name in ("alice", "bob"))
            assert alice.call("quote", text="password-of-alice") == "[redacted]"
            guesses = "password-of-alice password-of-catalog password-of-bob"
            for how in ("result", "error"):
                response = str(
                    bob.request("tools/call", name="quote", arguments={"text": guesses, "how": how})
                )
                assert "password-of-alice password-of-catalog [redacted]" in response, response
            crash = bob.call("quote", text=guesses, how="crash")
            assert "exited with status 1" in crash
            assert "password-of-" not in crash
            assert not node.log.grep("password-of-")


def test_name_cannot_traverse_a_path():
    """a name that would lead to another user's directory is denied"""
    with fragile_lab(1, {"DIRECTORIES": "/srv/${user:name}"}, state="user") as lab:
        node = lab.serve("fragile").nodes[0]
        for name in ("x/../alice", "..", "alice/private", "alice:x"):
            assert "is not safe in a path" in team.User(node, name).call("node"), name
        assert team.User(node, "auth0|a.b@example.com").call("node") == "0"
