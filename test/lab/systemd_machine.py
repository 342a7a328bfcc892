"""An emulated x86-64 machine with Debian's kernel, cgroup v2, systemd and no network.

It runs the host's programs from a read-only /usr, and needs neither root nor KVM.
"""

import contextlib
import os
import platform
import re
import shutil
import subprocess

from arm64_machine import Machine

INIT = """#!/busybox sh
set -e
/busybox mkdir -p /bin /new
/busybox --install -s /bin
depmod
modprobe -a virtio_pci 9pnet_virtio 9p
mount -t tmpfs -o mode=755 none /new
cd /new
mkdir -p usr host proc sys dev run root opt var/lib var/log var/cache etc/systemd/system
mkdir -m 1777 tmp var/tmp
for share in usr host; do mount -t 9p -o ro,trans=virtio,cache=loose,msize=512000 $share $share; done
ln -s usr/bin usr/sbin usr/lib usr/lib64 .
# None of the host's units may start.
for units in system system-generators; do mount -t tmpfs none usr/lib/systemd/$units; done
cp /console.service etc/systemd/system
cp /console /busybox .
for target in sysinit basic; do echo -e '[Unit]\\nDefaultDependencies=no' >etc/systemd/system/$target.target; done
echo -e 'root:x:0:0::/root:/bin/sh\\nerlmcp:x:900:900::/var/lib/erlmcp:/bin/false' >etc/passwd
echo -e 'root:x:0:\\nerlmcp:x:900:' >etc/group
echo 127.0.0.1 localhost >etc/hosts
echo 0123456789abcdef0123456789abcdef >etc/machine-id
exec switch_root . /lib/systemd/systemd --unit=console.service --show-status=0 --log-target=kmsg
"""
CONSOLE_UNIT = """[Service]
ExecStart=/bin/sh /console
StandardInput=tty
StandardOutput=tty
TTYPath=/dev/ttyS0
Environment=HOME=/root SYSTEMD_PAGER= SYSTEMD_COLORS=0 NO_COLOR=1 PATH=/opt/erlmcp/bin:/usr/bin
"""
# Runs each line from the console as a command.
CONSOLE = """stty -echo
while echo "<exit $?>" && read -r command; do
    sh -ec "$command" </dev/null
done
"""


def skip_reason():
    """Return why this host cannot run the machine, or None."""
    if platform.machine() != "x86_64":
        return "the host's programs are not for x86-64"
    missing = [
        name
        for name in ("qemu-system-x86_64", "busybox", "apt-get", "/lib/systemd/systemd")
        if not shutil.which(name)
    ]
    return f"needs {', '.join(missing)}" if missing else None


def fetch_kernel(cache):
    """Unpack Debian's kernel into `cache`, without installing the package."""
    if (cache / "complete").exists():
        return
    shutil.rmtree(cache, ignore_errors=True)
    cache.mkdir(parents=True)
    dependencies = subprocess.check_output(["apt-cache", "depends", "linux-image-amd64"], text=True)
    subprocess.run(
        ["apt-get", "download", re.search(r"Depends: (linux-image-\S+)", dependencies)[1]],
        cwd=cache,
        check=True,
    )
    subprocess.run(
        "dpkg-deb -x *.deb . && rm *.deb && touch complete", shell=True, cwd=cache, check=True
    )


def make_initramfs(cache, directory):
    root = directory / "initramfs"
    [installed] = [*cache.glob("lib/modules/*"), *cache.glob("usr/lib/modules/*")]
    modules = root / "lib/modules" / installed.name
    modules.mkdir(parents=True)
    for subsystem in "fs/9p", "fs/netfs", "fs/fscache", "net/9p", "drivers/virtio":
        for module in installed.glob(f"kernel/{subsystem}/*.ko*"):
            shutil.copy(module, modules)
    shutil.copy(shutil.which("busybox"), root)
    for name, text in ("init", INIT), ("console", CONSOLE), ("console.service", CONSOLE_UNIT):
        (root / name).write_text(text)
    os.chmod(root / "init", 0o755)
    subprocess.run("find . | busybox cpio -o -H newc >../initrd", shell=True, cwd=root, check=True)
    return directory / "initrd"


@contextlib.contextmanager
def boot(cache, shared, directory):
    """Yield a Machine in which the directory `shared` is /host. `cache` keeps the kernel."""
    fetch_kernel(cache)
    console = directory / "console.log"
    # With -icount, the clock counts instructions, so a busy host does not make the guest's timeouts expire.
    command = [
        "qemu-system-x86_64",
        "-icount",
        "2",
        "-m",
        "1024",
        "-nodefaults",
        "-no-reboot",
        "-display",
        "none",
        "-serial",
        "stdio",
        "-kernel",
        *cache.glob("boot/vmlinuz-*"),
        "-initrd",
        make_initramfs(cache, directory),
        "-append",
        "console=ttyS0 loglevel=1 panic=-1 mitigations=off cryptomgr.notests init_on_alloc=0",
    ]
    for tag, path in ("usr", "/usr"), ("host", shared):
        command += [
            "-virtfs",
            f"local,path={path},mount_tag={tag},security_model=none,readonly=on,multidevs=remap",
        ]
    with console.open("w") as log, subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=log, stderr=log, text=True
    ) as qemu:
        try:
            yield Machine(qemu, console)
        finally:
            qemu.kill()
