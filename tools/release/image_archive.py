"""Writes an image archive for `skopeo copy` or `docker load`, without a container engine.

    image_archive.py OUTPUT.tar NAME:TAG STAGE LAYER.tar...

That stage of the Dockerfile supplies the image's configuration, and the layers its files, starting
with the base image. The archive is not compressed, because the skopeo of Debian 12 could not read it then.
"""

import hashlib
import io
import json
import re
import sys
import tarfile

from image import TOP
from source_date import source_date
from target import architecture

ARCHITECTURES = {"armhf": "arm", "i386": "386", "ppc64el": "ppc64le"}  # where Debian's name differs
PLAIN = {"USER": "User", "WORKDIR": "WorkingDir", "STOPSIGNAL": "StopSignal"}
# Instructions whose effect is already in the layers.
LAYER_INSTRUCTION = re.compile(r"COPY --from=\S+ /layer /|RUN /setcap .*")


def health_check(argument):
    if argument == "NONE":
        return {"Test": ["NONE"]}
    options, command = argument.split("CMD ", 1)
    check = {"Test": ["CMD", *json.loads(command)]}
    for option in options.split():
        name, number, unit = re.fullmatch(r"--([a-z-]+)=(\d+)(s?)", option).groups()
        check[name.title().replace("-", "")] = int(number) * (10**9 if unit else 1)
    return check


def stage_config(stage, path=f"{TOP}/Dockerfile"):
    """Return the image configuration of a Dockerfile's stage. Exits on unsupported instructions."""
    with open(path, encoding="utf-8") as file:
        stages = re.findall(
            r"(?ms)^FROM (\S+)(?: AS (\S+))?$(.*?)(?=^FROM |\Z)", file.read().replace("\\\n", " ")
        )
    parent, body = {name: (parent, body) for parent, name, body in stages}[stage]
    config = {} if parent == "scratch" else stage_config(parent, path)
    lines = re.findall(r"(?m)^([A-Z]+) (.*)$", body)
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
                {f"{port}/tcp": {} for ends in ranges for port in range(ends[0], ends[-1] + 1)}
            )
        elif instruction == "HEALTHCHECK":
            config["Healthcheck"] = health_check(argument)
        elif not LAYER_INSTRUCTION.fullmatch(f"{instruction} {argument}"):
            sys.exit(
                f"{path}: tools/release/image_archive.py does not support {instruction} {argument}"
            )
    return config


def write(output, name, config, layer_paths):
    """Write the archive of an image to a binary file object."""
    layers = {}
    for layer in layer_paths:
        with open(layer, "rb") as file:
            data = file.read()
        layers[hashlib.sha256(data).hexdigest()] = data
    machine = architecture()
    image = json.dumps(
        {
            "os": "linux",
            "architecture": ARCHITECTURES.get(machine, machine),
            "config": config,
            "rootfs": {"type": "layers", "diff_ids": [f"sha256:{one}" for one in layers]},
        }
    ).encode()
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


def main(output, name, stage, *layers):
    with open(output, "wb") as archive:
        write(archive, name, stage_config(stage), layers)


if __name__ == "__main__":
    if len(sys.argv) < 5:
        sys.exit(__doc__)
    main(*sys.argv[1:])
