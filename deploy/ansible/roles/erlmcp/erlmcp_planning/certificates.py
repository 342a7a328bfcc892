"""Reads and verifies X.509 certificates with the openssl program."""

import ipaddress
import re
import ssl
import subprocess
import time
from typing import NamedTuple

from erlmcp_host import split_certificates

from . import require

DAY = 86400


class Certificate(NamedTuple):
    issuer: str
    subject: str
    not_before: int  # Unix time
    not_after: int


def openssl(*arguments, stdin=""):
    return subprocess.run(["openssl", *arguments], input=stdin, capture_output=True, text=True)


def parse(text):
    """Describe the first certificate in PEM text."""
    result = openssl("x509", "-noout", "-issuer", "-subject", "-dates", stdin=text)
    require(result.returncode == 0, f"Cannot read a certificate: {result.stderr}")
    issuer, subject, *dates = (line.partition("=")[2] for line in result.stdout.splitlines())
    return Certificate(issuer, subject, *map(ssl.cert_time_to_seconds, dates))


def expires_within(text, days):
    return parse(text).not_after < time.time() + days * DAY


def format_time(seconds):
    return time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime(seconds))


def name_option(name):
    try:
        ipaddress.ip_address(name)
    except ValueError:
        return "-verify_hostname"
    return "-verify_ip"


def chain_problem(chain, name, *trust):
    """Return why a client of `name` would reject the file `chain`, or None.

    `trust` has further options of `openssl verify`, which also trusts this machine's CAs.
    """
    # Unlike clients, `openssl verify` would fall back to the common name.
    names = openssl("x509", "-in", chain, "-noout", "-ext", "subjectAltName").stdout
    if not re.search("DNS:|IP Address:", names):
        return "it is not a PEM certificate with a subject alternative name"
    options = ["-purpose", "sslserver", name_option(name), name, "-untrusted", chain]
    result = openssl("verify", *trust, *options, chain)
    if result.returncode == 0:
        return None
    return ", ".join(re.findall(r"depth lookup: (.*)", result.stderr)) or result.stderr


def remove_keys(chain):
    """Leave only certificates in a file, because the nodes get a copy."""
    chain.write_text("".join(split_certificates(chain.read_text(errors="replace"))))


def key_problem(chain, key):
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(chain, key, password="")
    except OSError:
        return "its key is missing, has a passphrase or belongs to another certificate"
    return None


def check_public(chain, label, name, authorities):
    """Require that clients which trust one of the files `authorities` accept the file `chain`."""
    problems = [chain_problem(chain, name, "-CAfile", authority) for authority in authorities]
    hint = ""
    if all(problems) and re.search("issuer|self-signed", problems[-1]):
        hint = (
            " Append the intermediate certificates to it. If this machine does not trust its CA,"
            " set erlmcp_public_ca."
        )
    require(
        not all(problems),
        f"Clients of {name} would reject the public certificate {label}: {problems[-1]}.{hint}",
    )


def expiry_warnings(chain, label):
    """Warn in the last 21 days. Whoever supplies a file must renew it by hand."""
    text = chain.read_text()
    if not expires_within(text, 21):
        return []
    return [f"The public certificate {label} expires on {format_time(parse(text).not_after)}."]


def check_not_older(chain, authority, balancers):
    """Certificates are rarely in Git, so even a current checkout can lack a colleague's renewal."""
    ours, private_ca = parse(chain.read_text()), parse(authority.read_text()).subject
    for host, found in balancers.items():
        if not found["public_certificate"]:
            continue
        theirs = parse(found["public_certificate"])
        if theirs.issuer == private_ca and ours.issuer != private_ca:
            continue
        require(
            theirs.not_before <= ours.not_before or theirs.not_after <= ours.not_after,
            f"{host} has a newer public certificate than yours, valid until "
            f"{format_time(theirs.not_after)}. Update your copy, or add -e erlmcp_allow_downgrade=true.",
        )
