"""What the modules in ../library share. The planning code also uses fingerprints()."""

import base64
import grp
import hashlib
import json
import os
import re
import stat
import tempfile
from pathlib import Path

STATE = Path("/var/lib/erlmcp-ansible")
PACKAGE = STATE / "package"  # the checksum of the installed package
CHECKSUM = STATE / "checksum"  # what the node last became ready with
DEPLOYMENT = STATE / "deployment"  # the latest run that was allowed to change this host
SETTINGS = Path("/etc/erlmcp/erlmcp.env")
PUBLIC_CERTIFICATE = Path("/etc/haproxy/mcp.pem")

# The parameter `files`, as action_plugins/erlmcp_send.py passes it.
FILES = {
    "type": "list",
    "elements": "dict",
    "options": {
        "dest": {},
        "mode": {"default": "0640"},
        "group": {"default": "erlmcp"},
        "base64": {"no_log": True},
        "remote_src": {},
    },
}


def read_text(path):
    """Return a file's text without surrounding white space, or "" if there is no such file."""
    return Path(path).read_text(encoding="utf-8").strip() if path and Path(path).is_file() else ""


def parse_settings(text):
    assignments = re.findall(r"""^[ \t]*(\w+)=(["']?)(.*?)\2[ \t]*$""", text, re.MULTILINE)
    return {name: value for name, _, value in assignments}


def split_certificates(text):
    """Return the certificates in PEM text, without any private key beside them."""
    pattern = r"-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----"
    return [block.replace("\r", "") + "\n" for block in re.findall(pattern, text)]


def key_lines(text):
    """Return the lines of a secrets key file, without comments and empty lines."""
    return [line.strip() for line in text.splitlines() if line.strip() and line[0] != "#"]


def fingerprints(name, text):
    """Return a fingerprint for each secret in the text of cookie, secrets.key or ca.pem."""
    split = {"cookie": str.splitlines, "secrets.key": key_lines, "ca.pem": split_certificates}[name]
    return [
        hashlib.pbkdf2_hmac("sha256", secret.encode(), b"erlmcp", 10000).hex()
        for secret in split(text.strip())
    ]


def read_deployment():
    return json.loads(read_text(DEPLOYMENT) or "{}")


def require_deployment(module, expected):
    """Fail if another run has claimed this host."""
    if read_deployment() != expected:
        module.fail_json(
            msg="Another run of the playbook has started since this one made its plan, so this one "
            "stops. Wait until the other has ended, update your files, and run it again.",
            superseded=True,
        )


def run(module, command, failure):
    code, output, errors = module.run_command(
        command, environ_update={"DEBIAN_FRONTEND": "noninteractive"}
    )
    if code != 0:
        module.fail_json(msg=f"{failure}:\n{output}{errors}")


def apt_install(*arguments):
    """Return the command. With its recommendations, npm would bring a compiler and X11."""
    return [
        *("apt-get", "install", "--yes", "--no-install-recommends"),
        *("-o", "DPkg::Lock::Timeout=300", "-o", "DPkg::Options::=--force-confold"),
        *arguments,
    ]


def unpack_archive(module, archive, directory):
    command = ["tar", "-xf", archive, "-C", directory, "--strip-components=1", "--no-same-owner"]
    run(module, command, "Cannot unpack the archive")


def content_of(file):
    if file["remote_src"]:
        return Path(file["remote_src"]).read_bytes()
    return base64.b64decode(file["base64"])


def read_file(path):
    """Return the arguments with which write_file() would restore a file, or None."""
    if not path.exists():
        return None
    status = path.stat()
    return path.read_bytes(), stat.S_IMODE(status.st_mode), status.st_uid, status.st_gid


def write_file(path, content, mode=0o644, user=0, group=0):
    """Replace a file atomically."""
    os.umask(0o022)
    path.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.NamedTemporaryFile(dir=path.parent, prefix=path.name + ".", delete=False) as file:
        file.write(content)
        file.flush()
        os.fchown(file.fileno(), user, group)
        os.fchmod(file.fileno(), mode)
        os.fsync(file.fileno())
    os.replace(file.name, path)


def install_files(files):
    """Write the FILES that differ. Returns what read_file() found for each of those, by path."""
    previous = {}
    for file in files:
        path = Path(file["dest"])
        found = read_file(path)
        wanted = content_of(file), int(file["mode"], 8), 0, grp.getgrnam(file["group"]).gr_gid
        if found != wanted:
            previous[path] = found
            write_file(path, *wanted)
    return previous
