"""The alarm, `validate` and `doctor` agree about a weak cookie: RB-001, Weak cookie."""

import json

import pytest

from diagnostics import examine
from lab import COOKIE, Lab, wait_until

PUBLISHED = "replace-with-your-secret"
DO_NOT_PUBLISH = "shows that the cookie is weak"


def alarm_texts(node):
    return [one["text"] for one in node.wait_status()["alarms"] if one["word"] == "weak_cookie"]


def validation_problems(node, **settings):
    done = node.shell("erlmcp", "validate", "--json", **{**node.environment(), **settings})
    assert done.returncode == 0, done.stdout
    return [one for one in json.loads(done.stdout)["problems"] if "cookie" in one["message"]]


def restart_with(node, **settings):
    assert node.stop() == 0
    node.settings.update(settings)
    node.start()
    node.lab.wait_serving()


def wait_for_doctor_warning(node, problem, *checks):
    """Repeat doctor, whose checks can time out, until exactly these warn about the problem."""

    def levels():
        findings = json.loads(examine(node)[2])["findings"]
        return {one["check"]: one["level"] for one in findings if problem in one["text"]}

    wait_until(lambda: levels() == dict.fromkeys(checks, "warning"), 60, f"doctor warns: {problem}")


def check_reported(node, setting, problem):
    (alarm,) = alarm_texts(node)
    assert problem in alarm
    (warning,) = validation_problems(node)
    assert problem in warning["message"]
    assert warning["setting"] == setting
    wait_for_doctor_warning(node, problem, "cookie", "alarms")
    assert PUBLISHED not in str(warning) + node.log.text()


def test_rotation_clears_the_alarm():
    """a node with a published cookie serves, and reports it until the rotation is complete"""
    with Lab(1, ERLANG_COOKIE=PUBLISHED) as lab:
        node = lab.nodes[0]
        if lab.fabric.address(node.host).startswith("127."):
            pytest.skip("network namespaces are not allowed here")
        lab.start()
        check_reported(node, "cookie", "the cookie is a published example")
        assert DO_NOT_PUBLISH in node.admin("bug-report", lab.directory + "/1", code=None).stderr

        restart_with(node, ERLANG_COOKIE=COOKIE, ERLMCP_PREVIOUS_COOKIE=PUBLISHED)
        check_reported(node, "previous_cookie", "the previous cookie is a published example")

        restart_with(node, ERLMCP_PREVIOUS_COOKIE="")
        assert not alarm_texts(node)
        assert not validation_problems(node)
        done = node.admin("bug-report", lab.directory + "/2", code=None)
        assert DO_NOT_PUBLISH not in done.stderr


def test_loopback():
    """only doctor mentions a weak cookie that other hosts cannot try"""
    with Lab(1, mode="loopback", ERLANG_COOKIE="short") as lab:
        node = lab.nodes[0]
        lab.start()
        assert not alarm_texts(node)
        assert not validation_problems(node)
        assert validation_problems(node, ERLMCP_DIST_INTERFACE="0.0.0.0")
        wait_for_doctor_warning(node, "fewer than 16 characters", "cookie")
