"""Writes a software bill of materials (CycloneDX 1.5) for each artifact, as ARTIFACT.cdx.json.

    sbom.py VERSION ARTIFACT...

An artifact is the Debian package, the relocatable archive or an image archive. Its components are the
packages that it lists in packages*.txt, its npm modules, and what is linked statically. Run this where
the artifacts were built, because the names of source packages come from dpkg.
"""

import datetime
import hashlib
import json
import pathlib
import re
import sys
import tarfile
import uuid
from urllib.parse import quote

import target
from archive import os_release, read_wrap
from source_date import source_date

# The owner on GitHub, the name of the wrap, and the license.
STATIC_LIBRARIES = (
    ("cowsql", "raft", "LGPL-3.0-only WITH LGPL-3.0-linking-exception"),
    ("nodejs", "llhttp", "MIT"),
)
PACKAGE_LIST = re.compile(r".*/erlmcp/packages[\w-]*\.txt")
NPM_MANIFEST = re.compile(r".*/(node_modules|share/nodejs)/(@[^/]+/)?[^/]+/package\.json")


def component(namespace, name, version, **qualifiers):
    query = "&".join(f"{key}={quote(value, safe=':')}" for key, value in sorted(qualifiers.items()))
    purl = f"pkg:{namespace}/{quote(name)}@{quote(version, safe=':')}" + (query and f"?{query}")
    return {"type": "library", "bom-ref": purl, "name": name, "version": version, "purl": purl}


def static_library(owner, name, license_expression):
    wrap = read_wrap(name)
    version = re.search(r"[\d.]+$", wrap["directory"])[0]
    return {
        **component(f"github/{owner}", name, f"v{version}"),
        "description": f"lib{name}, linked statically",
        "licenses": [{"expression": license_expression}],
        "externalReferences": [{"type": "distribution", "url": wrap["source_url"]}],
    }


def listed_package(name, version):
    """Yield the component for a line of a package list, and those that were compiled into it."""
    fields = "${Version}\\t${Architecture}\\t${source:Package}@${source:Version}\\t${Maintainer}\\t${Built-Using}\\n"
    installed, *details = (
        target.query("-W", "-f", fields, name, check=False).split("\n")[0].split("\t")
    )
    if installed != version:
        yield component("pypi" if name == "uv" else "generic", name, version)
        return
    architecture, source, maintainer, built_using = details
    system = os_release()
    namespace, distro = (
        f"deb/{system['ID']}",
        f"{system['ID']}-{system.get('VERSION_ID', 'unstable')}",
    )
    # Security advisories name the source package, which scanners take from `upstream`.
    yield {
        **component(namespace, name, version, arch=architecture, distro=distro, upstream=source),
        "publisher": maintainer,
    }
    for part in re.findall(r"(\S+) \(= (\S+)\)", built_using):
        yield component(namespace, *part, arch="source", distro=distro)


def contents(file):
    """Yield the components of a tar file, including those of an image's layers."""
    with tarfile.open(fileobj=file) as archive:
        for entry in filter(tarfile.TarInfo.isfile, archive):
            if re.fullmatch(r"\w+\.tar", entry.name):
                yield from contents(archive.extractfile(entry))
            elif PACKAGE_LIST.fullmatch(entry.name):
                for line in archive.extractfile(entry):
                    yield from listed_package(*line.decode().split()[:2])
            elif NPM_MANIFEST.fullmatch(entry.name):
                manifest = json.load(archive.extractfile(entry))
                if "name" in manifest and "version" in manifest:
                    yield component("npm", manifest["name"], manifest["version"])


def describe(artifact, version):
    found = []
    with artifact.open("rb") as file:
        digest = hashlib.file_digest(file, "sha256").hexdigest()
        if artifact.suffix != ".deb":  # which uses the host's shared libraries
            file.seek(0)
            found = list(contents(file))
            if not found:
                sys.exit(f"sbom: {artifact} has no list of packages")
    found += [static_library(*library) for library in STATIC_LIBRARIES]
    components = dict(sorted({one["purl"]: one for one in found}.items()))
    product = {
        "type": "container" if artifact.suffix == ".tar" else "application",
        "bom-ref": artifact.name,
        "name": "erlmcp",
        "version": version,
        "licenses": [{"license": {"id": "Apache-2.0"}}],
        "hashes": [{"alg": "SHA-256", "content": digest}],
    }
    timestamp = datetime.datetime.fromtimestamp(source_date(), datetime.timezone.utc).isoformat()
    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "serialNumber": uuid.uuid5(uuid.NAMESPACE_URL, f"sha256:{digest}").urn,
        "metadata": {"timestamp": timestamp, "component": product},
        "components": list(components.values()),
        "dependencies": [{"ref": artifact.name, "dependsOn": list(components)}],
    }


def main(version, *artifacts):
    for artifact in artifacts:
        document = describe(pathlib.Path(artifact), version)
        pathlib.Path(f"{artifact}.cdx.json").write_text(
            json.dumps(document, indent=2) + "\n", "utf-8"
        )


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
