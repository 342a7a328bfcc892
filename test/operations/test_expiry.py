"""Certificates and API keys are announced before they expire, and short-lived ones cause no alarm."""

import json
import pathlib
import time

import pytest

import team
from certificates import Authority
from diagnostics import examine
from gateway import Gateway
from lab import WAIT_TIMEOUT_S, Lab, wait_until
from scrape import Metrics

DAY_S = 86400
PUBLIC_EXPIRY = "erlmcp_public_certificate_expiry_timestamp_seconds"


def replace(path, text):
    new = pathlib.Path(f"{path}.new")
    new.write_text(text)
    new.rename(path)


def expiry_alarms(node):
    alarms = node.wait_status()["alarms"]
    return " ".join(one["text"] for one in alarms if one["word"] == "certificate_expiring")


def wait_for_alarm(node, text):
    wait_until(lambda: text in expiry_alarms(node), WAIT_TIMEOUT_S, f"an alarm says: {text}")


def wait_for_finding(node, level, text):
    """Repeat doctor, whose checks can time out on a busy machine."""

    def found():
        findings = json.loads(examine(node)[2])["findings"]
        return any(text in one["text"] for one in findings if one["level"] == level)

    wait_until(found, WAIT_TIMEOUT_S, f"doctor reports: {text}")


def obsolete_issuer(authority):
    return authority.redate(authority.issue("old-root.example.com")[0], 3650, left=-30)


def test_public_certificate(tmp_path):
    """a node without TLS serves whatever the public certificate's state, and reports a missed renewal"""
    authority, path = Authority(str(tmp_path / "ca")), tmp_path / "public.pem"
    cert, _ = authority.issue("mcp.example.com")
    with Gateway() as lab:
        lab.settings["ERLMCP_PUBLIC_CERT_FILE"] = str(path)
        node = lab.serve().nodes[0]
        wait_for_alarm(node, "public.pem cannot be read")

        def publish(days, left, issuers=""):
            expiry = pytest.approx(time.time() + left * DAY_S, abs=1000)
            replace(path, authority.redate(cert, days, left) + issuers)
            wait_until(
                lambda: Metrics(node).value(PUBLIC_EXPIRY) == expiry, WAIT_TIMEOUT_S, "the reload"
            )

        publish(1, left=0.3)
        assert not expiry_alarms(node)
        publish(1, left=0.2)
        assert "the public certificate" in expiry_alarms(node)
        assert Metrics(node).value("erlmcp_alarm_active", alarm="certificate_expiring") == 1
        publish(90, left=-1)
        wait_for_finding(node, "failure", "expired at")

        publish(6, left=4, issuers=obsolete_issuer(authority))
        assert not expiry_alarms(node)

        valid = authority.redate(cert, 6, left=5)
        replace(path, valid + authority.redate(authority.ca_file, 3650, left=-30))
        wait_for_alarm(node, "remove an issuer")
        replace(path, valid + authority.redate(authority.ca_file, 3650, left=20))
        wait_for_alarm(node, "is valid only until")
        replace(path, valid + valid[:200])
        wait_for_alarm(node, "is not a usable PEM certificate")
        assert Metrics(node).value(PUBLIC_EXPIRY) is None
        lab.wait_serving()


def test_short_lived_node_certificate():
    """a node's short-lived certificate raises no alarm, and does not hide that its CA expires"""
    with Lab(1, mode="loopback", tls=True) as lab:
        node, authority = lab.nodes[0], lab.authority
        cert, key = authority.issue(lab.fabric.address(node.host), days=1)
        replace(cert, pathlib.Path(cert).read_text() + obsolete_issuer(authority))
        node.settings.update(authority.settings(cert, key))
        replace(authority.ca_file, authority.redate(authority.ca_file, 3650, left=20))
        node.start()
        lab.wait_serving()
        wait_for_alarm(node, "the distribution certificate")
        assert "HTTPS" not in expiry_alarms(node)


def test_expiring_keys(tmp_path):
    """doctor, the metric and `key list` report a key near its expiry only while someone depends on it"""
    clock = tmp_path / "clock"
    replace(clock, "0")
    with Gateway() as lab:
        lab.settings.update(
            team.SETTINGS,
            LD_PRELOAD=lab.preloadable("libwallclock.so"),
            WALLCLOCK=str(clock),
        )
        node = lab.serve().nodes[0]

        def go_to_day(day):
            node.stop()
            replace(clock, str(int(day * DAY_S)))
            node.start()
            lab.wait_serving()

        def use(user):
            wait_until(lambda: user.post("tools/list").status == 200, WAIT_TIMEOUT_S, "a request")

        def expiring():
            rows = (line.split() for line in node.admin("key", "list").text.splitlines())
            return {row[1] for row in rows if row[2] == "expiring"}

        def expect(*names):
            wait_until(lambda: expiring() == set(names), WAIT_TIMEOUT_S, f"{names} are expiring")
            wait_until(
                lambda: Metrics(node).value("erlmcp_api_keys_expiring") == len(names),
                WAIT_TIMEOUT_S,
                "the metric agrees",
            )

        idle, moved, late, blocked, active = (
            team.User(node, name, expires="90d")
            for name in ("idle", "moved", "late", "blocked", "active")
        )
        use(idle)
        go_to_day(77)
        team.create_key(node, "late", expires="90d")
        brief = team.User(node, "brief", expires="5d")
        for user in moved, blocked, active:
            use(user)
        expect("moved", "blocked", "active")
        wait_for_finding(node, "warning", "API keys in use that expire soon: 3")

        team.create_key(node, "moved", expires="90d")
        team.create_key(node, "active", expires="1d")  # too brief to be a successor
        node.admin("user", "block", "blocked")
        expect("active")

        go_to_day(81)
        use(brief)
        use(late)
        expect("active", "late")
        go_to_day(88.5)  # a weekly job may still use the key
        expect("active", "late")
        go_to_day(89.5)
        expect("active")
        go_to_day(91)
        expect()
