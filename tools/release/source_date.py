#!/usr/bin/env python3
"""Prints the modification time of all files in the artifacts, in seconds since 1970."""

import os
import shutil
import subprocess


def source_date():
    """Return SOURCE_DATE_EPOCH, else the commit time, else 0."""
    if "SOURCE_DATE_EPOCH" in os.environ:
        return int(os.environ["SOURCE_DATE_EPOCH"])
    if not shutil.which("git"):
        return 0
    command = ["git", "-C", os.path.dirname(__file__), "log", "-1", "--format=%ct"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    return int(done.stdout) if done.returncode == 0 else 0


if __name__ == "__main__":
    print(source_date())
