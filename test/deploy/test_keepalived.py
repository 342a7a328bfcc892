"""Runs the keepalived example of doc/guides/load-balancers.md under systemd, on Debian 12 and 13.

HAProxy answers the check itself. load/test_floating_address.py has real nodes behind it.
"""

import shlex

import pytest

import guides
from lab import WAIT_TIMEOUT_S, wait_until
from playbook import skip_reason
from systemd_hosts import SystemdHosts

ADDRESS = "192.0.2.10"
INSTALL = """
apt-get -qq update
apt-get -qq install --no-install-recommends haproxy keepalived curl openssl </dev/null
openssl req -x509 -newkey rsa:2048 -noenc -subj /CN=mcp.example.com \\
    -out /etc/haproxy/mcp.pem -keyout /etc/haproxy/mcp.pem.key
printf %s {example} >/etc/keepalived/keepalived.conf
cat >>/etc/haproxy/haproxy.cfg <<END
frontend number
    bind :80
    bind :443 ssl crt /etc/haproxy/mcp.pem
    http-request return content-type text/plain string {number}
END
systemctl restart haproxy keepalived
"""

pytestmark = pytest.mark.needs("third-party program")


def wait_for_holder(hosts, number):
    def is_only_holder():
        holders = [n for n in hosts.machines if ADDRESS in hosts.ssh(n, "hostname -I").split()]
        answer = hosts.run("curl", "--max-time", "2", ADDRESS, check=False).stdout
        return holders == [number] and answer == str(number)

    wait_until(is_only_holder, WAIT_TIMEOUT_S, f"only host {number} has the address")


def test_the_address_moves_when_haproxy_or_its_host_stops():
    if reason := skip_reason():
        pytest.skip(reason)
    (example,) = guides.blocks(
        "guides/load-balancers.md", "text", "Avoiding a single load balancer"
    )
    with SystemdHosts(2) as hosts:
        hosts.ssh(1, INSTALL.format(example=shlex.quote(example), number=1))
        wait_for_holder(hosts, 1)
        hosts.ssh(2, INSTALL.format(example=shlex.quote(example), number=2))

        hosts.ssh(1, "systemctl stop haproxy")
        wait_for_holder(hosts, 2)

        hosts.ssh(1, "systemctl start haproxy")
        hosts.power_off(2)
        wait_for_holder(hosts, 1)

        hosts.power_on(2)
        hosts.ssh(1, "systemctl stop haproxy")
        wait_for_holder(hosts, 2)
