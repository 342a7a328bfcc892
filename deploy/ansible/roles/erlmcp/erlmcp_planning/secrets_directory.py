"""Checks, creates and rotates the secrets in a working copy of erlmcp_secrets_dir.

A rotation moves the old secret to the subdirectory `previous`. Its progress is recorded nowhere, but
follows from what the hosts have, so any later run continues it. A stored phase could disagree with
the hosts after an interruption, and a colleague's copy of it could bring a leaked secret back.

A rotation of the cookie or the CA has two rounds of restarts. Nodes accept both secrets for as long
as any host's files have only the old one. The old CA signs the new one, so the new certificates are
valid from the start, also for clients that the playbook cannot reach. Otherwise a third round would
have to wait for all of those.
"""

import re
import secrets
import subprocess
from datetime import datetime, timezone
from pathlib import Path

from erlmcp_host import fingerprints, key_lines, read_text, split_certificates

from . import certificates, require

MAKE_CERTIFICATES = Path(__file__).resolve().parents[5] / "scripts/make-certificates.sh"
RENEWAL_DAYS = 90
KEYS_MAX = 16  # KEYRING_KEYS_MAX
# The values of erlmcp_rotate, and their files.
ROTATABLE = {"secrets-key": "secrets.key", "cookie": "cookie", "ca": "ca.pem"}
# Each CA's certificate as signed by its predecessor, newest first. It is appended to the issued
# certificates, so that whoever trusts only an earlier CA accepts them (RFC 4210, 4.4).
CROSS_CERTIFICATES = "ca-cross.pem"


def parse_rotations(value):
    names = value if isinstance(value, list) else str(value).replace(",", " ").split()
    require(
        set(names) <= {"all", *ROTATABLE},
        f"erlmcp_rotate is {value}, but must be all, or some of {','.join(ROTATABLE)}.",
    )
    return [file for name, file in ROTATABLE.items() if name in names or "all" in names]


class SecretsDirectory:
    def __init__(self, path, original, nodes):
        self.path, self.original, self.nodes = path, original, nodes
        self.steps = []  # for the plan that the operator reads
        self.only_resumed = []  # requested rotations that continue an earlier one
        (path / "previous").mkdir(parents=True, exist_ok=True)

    def read(self, name):
        return read_text(self.path / name)

    def write(self, name, *lines):
        (self.path / name).write_text("".join(line.strip() + "\n" for line in lines if line))

    def current(self, name):
        return fingerprints(name, self.read(name))

    def previous(self, name):
        return fingerprints(name, self.read(f"previous/{name}"))

    def installed(self, name):
        return {
            host: found["fingerprints"][name]
            for host, found in self.nodes.items()
            if found["fingerprints"][name]
        }

    def may_replace(self, name, installed, allow_old_keys):
        ours, previous = self.current(name), self.previous(name)
        if name != "secrets.key":
            return installed in (ours, ours + previous, previous)
        if allow_old_keys and ours[-len(installed) :] == installed:
            return True
        # New keys come last, so a deleted key cannot return from an outdated copy.
        kept = [key for key in installed if key in ours or key not in previous]
        return bool(kept) and kept == ours[: len(kept)]

    def check(self, bootstrap, allow_old_keys=False):
        for name in ROTATABLE.values():
            shown, installed = self.original / name, self.installed(name)
            if bootstrap and not installed and not (self.path / name).exists():
                continue
            require(
                self.read(name),
                f"{shown} is missing or empty. Restore it from your copy: a new one would not fit the cluster.",
            )
            require(
                "PRIVATE KEY" not in self.read(name),
                f"{shown} contains a private key, which must not reach the hosts. Move it to ca.key.",
            )
            others = [
                host
                for host in installed
                if not self.may_replace(name, installed[host], allow_old_keys)
            ]
            require(
                not others,
                f"{shown} differs from the one on {', '.join(others)}. If a colleague has rotated it, "
                "get their copy of the whole directory. Otherwise, check that it belongs to this cluster.",
            )
        require(
            all(
                re.fullmatch(r"[\w-]{43}|lost [\w-]{8}", line, re.ASCII)
                for line in key_lines(self.read("secrets.key"))
            ),
            f"{self.original}/secrets.key has a line that is not a key. Restore it from your copy.",
        )

    def create(self):
        if not self.read("cookie"):
            self.write("cookie", secrets.token_hex(32))
        if not self.read("secrets.key"):
            self.write("secrets.key", secrets.token_urlsafe(32))

    def is_rotating(self, name):
        return any(found != self.current(name) for found in self.installed(name).values())

    def needs_overlap(self, name, nodes_are_missing):
        """Whether the nodes must accept the previous cookie or CA, because one may still use it."""
        installed = self.installed(name)
        if not self.is_rotating(name) or self.current(name) in installed.values():
            return False
        # A node without a checksum may have started with only some of its new files.
        unconfirmed = any(
            found["active"] and not found["checksum"] for found in self.nodes.values()
        )
        return nodes_are_missing or unconfirmed or self.previous(name) in installed.values()

    def rotate(self, requested, host):
        """Start the requested rotations, unless they are unfinished. `host` names any node."""
        for name in ROTATABLE.values():
            if self.is_rotating(name):
                self.steps.append(f"finish the change of {name} that was started earlier")
                if name in requested:
                    self.only_resumed.append(name)
            elif name in requested:
                self.steps.append(f"rotate {name}")
                if name == "cookie":
                    self.replace_cookie()
                elif name == "ca.pem":
                    self.replace_ca(host)
                else:
                    self.add_key()

    def replace_cookie(self):
        self.write("previous/cookie", self.read("cookie"))
        self.write("cookie", secrets.token_hex(32))

    def add_key(self):
        require(
            len(self.current("secrets.key")) < KEYS_MAX,
            f"secrets.key has {KEYS_MAX} keys. Run with -e erlmcp_delete_old_keys=true first.",
        )
        self.write("secrets.key", self.read("secrets.key"), secrets.token_urlsafe(32))

    def old_keys(self):
        lines = key_lines(self.read("secrets.key"))
        return [line for line in lines if not line.startswith("lost ")][:-1]

    def delete_old_keys(self, immediately):
        old = self.old_keys()
        if not old:
            return
        require(
            not self.is_rotating("secrets.key"),
            "Cannot delete the old secrets keys before all nodes have the new one.",
        )
        for host, found in self.nodes.items():
            text = found["status"].get("key_rotation") or "it does not report its keys"
            match = re.match(r"all secrets use key .* after (\S+)Z,", text)
            failure = f"Cannot delete the old secrets keys yet. {host}: {text}."
            require(match, failure)
            allowed = datetime.fromisoformat(match[1] + "+00:00")
            require(immediately or allowed <= datetime.now(timezone.utc), failure)
        self.write("previous/secrets.key", self.read("previous/secrets.key"), *old)
        kept = [line for line in self.read("secrets.key").splitlines() if line.strip() not in old]
        self.write("secrets.key", *kept)
        self.steps.append("move the old keys from secrets.key to previous/secrets.key")

    def require_ca_key(self, action):
        key = self.read("ca.key")
        require(key, f"Cannot {action}: {self.original} has no ca.key.")
        require(
            not key.startswith("$ANSIBLE_VAULT"),
            f"Cannot {action}: {self.original}/ca.key is encrypted. Supply its Vault password.",
        )

    def make_certificates(self, *names):
        result = subprocess.run(
            [MAKE_CERTIFICATES, self.path, *names], capture_output=True, text=True
        )
        require(result.returncode == 0, f"Cannot issue certificates: {result.stderr}")

    def replace_ca(self, host):
        self.require_ca_key("rotate the CA")
        old, old_key = (
            (self.path / name).replace(self.path / "previous" / name)
            for name in ("ca.pem", "ca.key")
        )
        self.make_certificates(host)
        signed = certificates.openssl(
            *("req", "-x509", "-config", "/dev/null", "-days", "3650"),
            *("-key", self.path / "ca.key", "-CA", old, "-CAkey", old_key),
            *(
                "-subj",
                "/CN=" + certificates.parse(self.read("ca.pem")).subject.split("=")[1].strip(),
            ),
            *("-addext", "basicConstraints=critical,CA:TRUE"),
            *("-addext", "keyUsage=critical,keyCertSign,cRLSign"),
            *("-addext", "subjectKeyIdentifier=hash", "-addext", "authorityKeyIdentifier=keyid"),
        )
        old_key.unlink()
        require(signed.returncode == 0, f"Cannot sign the new CA with the old: {signed.stderr}")
        # Clients limit the length of a chain, so only the last three CAs remain usable.
        earlier = split_certificates(self.read(CROSS_CERTIFICATES))[:2]
        self.write(CROSS_CERTIFICATES, signed.stdout, *earlier)
        sample = self.path / f"{host}.pem"
        self.write(sample.name, self.read(sample.name), signed.stdout)
        trust = "-trusted", old, "-partial_chain", "-no_check_time"
        problem = certificates.chain_problem(sample, host, *trust)
        require(not problem, f"Cannot rotate the CA, because it may not sign another: {problem}.")
        sample.unlink()

    def certificate_problem(self, host):
        chain = self.path / f"{host}.pem"
        if not chain.exists():
            return "it does not exist"
        trust = "-trusted", self.path / "ca.pem", "-partial_chain"
        problem = certificates.chain_problem(chain, host, *trust)
        return problem or certificates.key_problem(chain, self.path / f"{host}.key")

    def issue_certificate(self, host, public_name):
        if self.read("ca.pem"):
            self.require_ca_key("issue certificates")
        self.make_certificates(f"{host},{public_name}")
        cross = split_certificates(self.read(CROSS_CERTIFICATES))
        lasting = [text for text in cross if not certificates.expires_within(text, 366)]
        self.write(f"{host}.pem", self.read(f"{host}.pem"), *lasting)

    def prepare_certificates(self, hosts, public_name):
        """Issue the certificates that are missing, invalid or due, and the CA if there is none."""
        can_issue = self.read("ca.key") or not self.read("ca.pem")
        for host in sorted(hosts):
            require(
                "/" not in host and host.lower() not in ("ca", "secrets"),
                f"Cannot use the host name {host}, because {host}.key would be another secret's "
                "file. Use a fully qualified name.",
            )
            problem = self.certificate_problem(host)
            due = problem or certificates.expires_within(self.read(f"{host}.pem"), RENEWAL_DAYS)
            if due and can_issue:
                self.issue_certificate(host, public_name)
                self.steps.append(f"issue a certificate for {host}")
                problem = self.certificate_problem(host)
            fix = "Check ca.pem." if can_issue else "Replace it, or add ca.key to have it issued."
            require(not problem, f"Cannot use {self.original}/{host}.pem: {problem}. {fix}")
