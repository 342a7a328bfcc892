"""A certificate authority for tests. Lab(tls=True) and Lab.enable_tls() use it for all nodes."""

import os
import pathlib
import ssl
import subprocess
import tempfile
import time

SCRIPT = os.path.join(
    os.path.dirname(os.path.abspath(__file__)), "..", "..", "scripts", "make-certificates.sh"
)


class Authority:
    """Issues certificates into a directory with the shipped script. The first issue() creates ca_file."""

    def __init__(self, directory):
        self.directory = directory
        self.ca_file = os.path.join(directory, "ca.pem")

    def issue(self, *names, days=365):
        """Issue a certificate for these host names or addresses. Return the certificate and key paths."""
        subprocess.run(
            [SCRIPT, self.directory, ",".join(names)],
            check=True,
            stdout=subprocess.DEVNULL,
            env={**os.environ, "DAYS": str(days)},
        )
        return tuple(os.path.join(self.directory, names[0] + suffix) for suffix in (".pem", ".key"))

    def redate(self, cert, days, left):
        """Return as PEM a copy of a certificate with a lifetime of `days`, of which `left` remain."""
        start, end = (
            time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() + offset * 86400))
            for offset in (left - days, left)
        )
        key = cert.removesuffix(".pem") + ".key"
        # Before OpenSSL 3.4, only `openssl ca` can set the start.
        commands = (
            f"openssl x509 -x509toreq -in {cert} -key {key} -copy_extensions copy -out request",
            "openssl ca -config config -name own -batch -notext -rand_serial -md sha256 -outdir ."
            f" -cert ../ca.pem -keyfile ../ca.key -startdate {start} -enddate {end} -in request -out cert",
        )
        with tempfile.TemporaryDirectory(dir=self.directory) as name:
            directory = pathlib.Path(name)
            (directory / "index").touch()
            (directory / "config").write_text(
                "[own]\ndatabase=index\nserial=serial\ncopy_extensions=copy\npolicy=names\n[names]\nCN=supplied\n"
            )
            for command in commands:
                subprocess.run(command.split(), cwd=directory, check=True, capture_output=True)
            return (directory / "cert").read_text()

    def delegate(self, name):
        """Return a new intermediate authority below this one."""
        child = Authority(os.path.join(self.directory, name))
        os.mkdir(child.directory)
        command = (
            "openssl req -x509 -config /dev/null -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc"
            f" -CA ../ca.pem -CAkey ../ca.key -keyout ca.key -out ca.pem -days 3650 -subj /CN={name}"
            " -addext subjectKeyIdentifier=hash -addext basicConstraints=critical,CA:TRUE"
        )
        subprocess.run(command.split(), cwd=child.directory, check=True, capture_output=True)
        return child

    def settings(self, cert, key):
        """Return the environment of a node that uses this certificate for HTTPS and its peers."""
        return {
            "ERLMCP_HTTP_TLS_CERT_FILE": cert,
            "ERLMCP_HTTP_TLS_KEY_FILE": key,
            "ERLMCP_DIST_TLS_CERT_FILE": cert,
            "ERLMCP_DIST_TLS_KEY_FILE": key,
            "ERLMCP_DIST_TLS_CA_FILE": self.ca_file,
        }

    def client_context(self):
        return ssl.create_default_context(cafile=self.ca_file)
