"""An nbdkit plugin for a disk with a volatile write cache. power.py mounts file systems on it.

Each write goes straight to the image, after the bytes that it replaces are appended to an undo log.
A flush empties that log. Once nbdkit has been killed, lose_unflushed() uses the log to take back
writes that a real disk might still have had in its cache.

The parameters are paths. `image` is the disk. While the file `fail_writes` exists, writes fail with
EIO. While the file `ignore_flushes` exists, flushes succeed without making anything durable.
"""

import errno
import os
import pathlib
import random
import struct
import time

API_VERSION = 2
SECTOR = 512
FLUSH_S = 0.001  # so that a power failure often interrupts a flush
UNDO_HEADER = struct.Struct("=QI")  # the offset and length of the bytes that follow

paths = {}
files = {}


def has_unflushed(image):
    return os.path.getsize(f"{image}.undo") > 0


def read_undo_log(image):
    """Return (offset, previous bytes) for each write since the last flush, oldest first."""
    log = pathlib.Path(f"{image}.undo").read_bytes()
    records, end = [], 0
    while end + UNDO_HEADER.size <= len(log):
        offset, length = UNDO_HEADER.unpack_from(log, end)
        end += UNDO_HEADER.size + length
        if end <= len(log):  # otherwise, the write never began
            records.append((offset, log[end - length : end]))
    return records


def lose_unflushed(image, probability):
    """Undo each unflushed write of a sector with this probability. Return how many were undone."""
    lost = 0
    with pathlib.Path(image).open("r+b") as file:
        for offset, previous in reversed(read_undo_log(image)):
            for at in range(0, len(previous), SECTOR):
                if random.random() < probability:
                    os.pwrite(file.fileno(), previous[at : at + SECTOR], offset + at)
                    lost += 1
    return lost


# The callbacks of nbdkit-python-plugin(3). nbdkit runs one at a time.


def config(key, value):
    paths[key] = value


def config_complete():
    files["image"] = os.open(paths["image"], os.O_RDWR)
    files["undo"] = os.open(
        paths["image"] + ".undo", os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_APPEND, 0o600
    )


def open(_readonly):
    return files["image"]


def get_size(image):
    return os.fstat(image).st_size


def pread(image, buffer, offset, _flags):
    os.preadv(image, [buffer], offset)


def pwrite(image, buffer, offset, _flags):
    if os.path.exists(paths["fail_writes"]):
        raise OSError(errno.EIO, "injected write error")
    os.write(
        files["undo"], UNDO_HEADER.pack(offset, len(buffer)) + os.pread(image, len(buffer), offset)
    )
    os.pwrite(image, buffer, offset)


def flush(_image, _flags):
    time.sleep(FLUSH_S)
    if not os.path.exists(paths["ignore_flushes"]):
        os.ftruncate(files["undo"], 0)
