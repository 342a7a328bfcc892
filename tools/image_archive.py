"""Writes an image archive for `skopeo copy` or `docker load`, without a container engine.

    image_archive.py OUTPUT.tar NAME:TAG DOCKERFILE LAYER.tar [DOCKERFILE LAYER.tar]...

Each pair is one stage, starting with the base image. The Dockerfiles supply the image's
configuration, and each may add only its layer. The archive is not compressed, because the skopeo of
Debian 12 could not read it then.
"""

import hashlib
import io
import json
import re
import sys
import tarfile

from image import source_date
from target import architecture

ARCHITECTURES = {"armhf": "arm", "i386": "386", "ppc64el": "ppc64le"}  # where Debian's name differs
PLAIN = {"USER": "User", "WORKDIR": "WorkingDir", "STOPSIGNAL": "StopSignal"}


def health_check(argument):
    if argument == "NONE":
        return {"Test": ["NONE"]}
    options, command = argument.split("CMD ", 1)
    check = {"Test": ["CMD", *json.loads(command)]}
    for option in options.split():
        name, number, unit = re.fullmatch(r"--([a-z-]+)=(\d+)(s?)", option).groups()
        check[name.title().replace("-", "")] = int(number) * (10**9 if unit else 1)
    return check


def apply_dockerfile(config, path):
    """Apply a Dockerfile's instructions to an image configuration. Exits on unsupported ones."""
    with open(path, encoding="utf-8") as file:
        lines = re.findall(r"(?m)^([A-Z]+) (.*)$", file.read().replace("\\\n", " "))
    for instruction, argument in lines:
        if instruction in PLAIN:
            config[PLAIN[instruction]] = argument
        elif instruction in ("ENTRYPOINT", "CMD"):
            config[instruction.title()] = json.loads(argument)
        elif instruction == "ENV":
            config.setdefault("Env", []).extend(argument.split())
        elif instruction == "EXPOSE":
            ranges = [[int(end) for end in word.split("-")] for word in argument.split()]
            config.setdefault("ExposedPorts", {}).update(
                {f"{port}/tcp": {} for ends in ranges for port in range(ends[0], ends[-1] + 1)})
        elif instruction == "HEALTHCHECK":
            config["Healthcheck"] = health_check(argument)
        elif instruction not in ("FROM", "ARG") and (instruction, argument) != ("ADD", "root.tar /"):
            sys.exit(f"{path}: tools/image_archive.py does not support {instruction} {argument}")


def write(output, name, config, layer_paths):
    """Write the archive of an image to a binary file object."""
    layers = {}
    for layer in layer_paths:
        with open(layer, "rb") as file:
            data = file.read()
        layers[hashlib.sha256(data).hexdigest()] = data
    machine = architecture()
    image = json.dumps({"os": "linux", "architecture": ARCHITECTURES.get(machine, machine), "config": config,
                        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{one}" for one in layers]}}).encode()
    image_file = hashlib.sha256(image).hexdigest() + ".json"
    files = {f"{digest}.tar": data for digest, data in layers.items()}
    manifest = [{"Config": image_file, "RepoTags": [name], "Layers": list(files)}]
    files.update({image_file: image, "manifest.json": json.dumps(manifest).encode()})
    mtime = source_date()
    with tarfile.open(fileobj=output, mode="w") as archive:
        for path, data in files.items():
            entry = tarfile.TarInfo(path)
            entry.size, entry.mtime = len(data), mtime
            archive.addfile(entry, io.BytesIO(data))


def main(output, name, *stages):
    config = {}
    for dockerfile, _ in zip(stages[::2], stages[1::2], strict=True):
        apply_dockerfile(config, dockerfile)
    with open(output, "wb") as archive:
        write(archive, name, config, stages[1::2])


if __name__ == "__main__":
    if len(sys.argv) < 5:
        sys.exit(__doc__)
    main(*sys.argv[1:])
