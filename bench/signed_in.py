"""Measure whether a refresh and a call cost more with many signed-in users: signed_in.py [--users N]

Two three-node clusters with the Helm chart's state budget hold 50 and 2,000 users, each with 20
groups, three logins and five connected accounts. The clusters take turns, because the host's load
varies. CPU time is that of all three nodes. Signing everyone in takes about four minutes.
Exits with 1 if a target is missed.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import ctypes
import ctypes.util
import json
import os
import pathlib
import sys
import uuid

TOP = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path[:0] = [os.path.join(TOP, "test", "lab"), os.path.join(TOP, "test", "support", "servers")]

import stalls
from lab import wait_until
from login_client import Client
from oauth_servers import AuthorizationServer, OAuthHandler, ProtectedUpstream, base64url
from sign_in_cluster import SignInCluster

ACTIVE_USERS, GROUPS, LOGINS, CONNECTIONS = 50, 20, 3, 5
ACCESS_TOKEN_BYTES = 1000  # of an upstream, which often issues JWTs
ROUNDS, CLIENTS = 4, 16
RATIO_MAX = 1.5
STATE_BYTES, MEMORY_MIB = (
    256 << 20,
    819,
)  # the chart's 2 GiB, of which upstream processes may use 60%


def sign_in_process(provider):
    """Replace the provider's signer, which starts openssl for each token."""
    crypto, pointer = ctypes.CDLL(ctypes.util.find_library("crypto")), ctypes.c_void_p
    for name in ("BIO_new_file", "PEM_read_bio_PrivateKey", "EVP_MD_CTX_new", "EVP_sha256"):
        getattr(crypto, name).restype = pointer
    key = pointer(
        crypto.PEM_read_bio_PrivateKey(
            pointer(crypto.BIO_new_file(provider.key.name.encode(), b"r")), None, None, None
        )
    )

    def sign(claims):
        text = ".".join(base64url(json.dumps(part).encode()) for part in (provider.header, claims))
        context, signature = pointer(crypto.EVP_MD_CTX_new()), ctypes.create_string_buffer(256)
        assert (
            crypto.EVP_DigestSignInit(context, None, pointer(crypto.EVP_sha256()), None, key) == 1
        )
        assert (
            crypto.EVP_DigestSign(
                context,
                signature,
                ctypes.byref(ctypes.c_size_t(256)),
                text.encode(),
                ctypes.c_size_t(len(text)),
            )
            == 1
        )
        crypto.EVP_MD_CTX_free(context)
        return text + "." + base64url(signature.raw)

    provider.sign = sign


class Upstream(ProtectedUpstream):
    def new_secret(self, kind):
        return super().new_secret(kind).ljust(ACCESS_TOKEN_BYTES if kind == "access" else 0, "x")


def in_parallel(function, items):
    with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
        return list(pool.map(function, items))


class Company:
    """A cluster and its users, of whom ACTIVE_USERS make requests."""

    def __init__(self, stack, n_users):
        servers = {
            f"server{i}": {"url": stack.enter_context(Upstream()).url} for i in range(CONNECTIONS)
        }
        self.lab = lab = stack.enter_context(SignInCluster(3, **servers))
        lab.settings["ERLMCP_STATE_BYTES_MAX"] = str(STATE_BYTES)
        sign_in_process(lab.provider)
        lab.serve()
        wait_until(
            lambda: all(
                len(node.log.grep("each user must connect")) >= CONNECTIONS for node in lab.nodes
            ),
            60,
            "the upstreams are known",
        )
        self.n_users, self.cpu_ms = n_users, collections.Counter()
        users = in_parallel(self.add_user, range(n_users))[:: n_users // ACTIVE_USERS][
            :ACTIVE_USERS
        ]
        self.logins = [login for logins in users for login in logins]
        self.callers = [
            logins[0].refresh().user(lab.nodes[i % 3]).initialize()
            for i, logins in enumerate(users)
        ]
        for caller in self.callers:
            wait_until(
                lambda caller=caller: "server0_whoami" in str(caller.request("tools/list")),
                60,
                "the tools appear",
            )
        in_parallel(self.call, self.callers)

    def add_user(self, number):
        name = f"user{number}"
        self.lab.provider.claims[name]["groups"] = [str(uuid.uuid4()) for _ in range(GROUPS)]
        logins = [Client(self.lab, name).redeem() for _ in range(LOGINS)]
        browser = self.lab.sign_in(name)
        links = [link for link in browser.history[-1].links if "/connect?" in link]
        assert len(links) == CONNECTIONS, browser.history[-1]
        for link in links:
            page = browser.open(link)
            assert "is connected" in page.text, page
        for login in logins:
            login.browser.history.clear()
        if number % 200 == 199:
            print(f"{number + 1} users have signed in", flush=True)
        return logins

    @staticmethod
    def call(caller):
        assert caller.call("server0_whoami").startswith("user")

    def read_cpu_ms(self):
        return (
            sum(
                int(path.read_text().split()[0])
                for node in self.lab.nodes
                for path in pathlib.Path("/proc", str(node.pid())).glob("task/*/schedstat")
            )
            / 1e6
        )

    def run_round(self):
        for kind, function, items in (
            ("refresh", Client.refresh, self.logins),
            ("call", self.call, self.callers * 6),
        ):
            before = self.read_cpu_ms()
            in_parallel(function, items)
            self.cpu_ms[kind] += (self.read_cpu_ms() - before) / len(items) / ROUNDS

    def memory_mib(self):
        return max(node.rss_kib() for node in self.lab.nodes) / 1024

    def limits(self):
        return [
            limit
            for limit in self.lab.nodes[0].wait_status()["limits"]
            if limit["name"].startswith(("table_", "state_bytes")) and limit["in_use"]
        ]


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "--users",
        type=int,
        default=2000,
        help=f"users of the larger cluster, at least {ACTIVE_USERS}",
    )
    options = parser.parse_args()
    AuthorizationServer.request_queue_size, OAuthHandler.disable_nagle_algorithm = 128, True
    with contextlib.ExitStack() as stack:
        os.environ.update(stalls.RELAXED_TIMEOUTS)
        many, few = Company(stack, options.users), Company(stack, ACTIVE_USERS)
        for company in (few, many) * ROUNDS:
            company.run_round()
        print("\n| Users | CPU per refresh | CPU per call | Memory per node |\n|---|---|---|---|")
        for company in (few, many):
            print(
                f"| {company.n_users} | {company.cpu_ms['refresh']:.2f} ms | {company.cpu_ms['call']:.2f} ms "
                f"| {company.memory_mib():.0f} MiB |"
            )
        limits, missed = many.limits(), many.memory_mib() > MEMORY_MIB
    for limit in limits:
        print(f"{limit['name']}: {limit['in_use']} of {limit['limit']}")
        missed |= limit["refused"] > 0 or limit["in_use"] > limit["limit"]
    for kind, cpu_ms in many.cpu_ms.items():
        print(
            f"{kind}: {cpu_ms / few.cpu_ms[kind]:.2f} times the CPU (target: at most {RATIO_MAX})"
        )
        missed |= cpu_ms > RATIO_MAX * few.cpu_ms[kind]
    return int(missed)


if __name__ == "__main__":
    sys.exit(main())
