"""The conditions under which a benchmark runs."""

import platform
import subprocess
import tempfile


def machine():
    """Describe the hardware and kernel."""
    with open("/proc/cpuinfo", encoding="utf-8") as file:
        models = [line.split(":", 1)[1].strip() for line in file if line.startswith("model name")]
    with open("/proc/meminfo", encoding="ascii") as file:
        memory = int(file.readline().split()[1])
    source = subprocess.run(
        ["df", "--output=fstype", tempfile.gettempdir()],
        capture_output=True,
        text=True,
        check=False,
    ).stdout.split()
    return {
        "cpus": len(models),
        "cpu": models[0],
        "memory_gib": round(memory / 2**20, 1),
        "kernel": platform.release(),
        "file_system": source[-1] if source else "?",
    }
