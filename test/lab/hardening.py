"""Checks that a program of the release build has the hardening that meson.build asks for."""

import re

from target import output_of

PROGRAMS = ("erlmcp", "erlmcp-admin", "epmd", "erl")
STACK_OPTIONS = {
    "-fstack-protector-strong",
    "-fstack-clash-protection",
    "-ftrivial-auto-var-init=zero",
}
CONTROL_FLOW_OPTIONS = {"X86-64": "-fcf-protection=full", "AArch64": "-mbranch-protection=standard"}


def compiler_options(program):
    """Return the options that GCC recorded for each file of ours or of a wrap."""
    units = output_of("readelf", "--wide", "--debug-dump=info", "--dwarf-depth=1", program)
    found = re.findall(r"DW_AT_producer(.*)\n(?:.*\n)*?.*DW_AT_name.*: (.*)", units)
    return {
        name: set(options.split())
        for options, name in found
        if "src/" in name and "libgcc" not in name
    }


def assert_hardened(program):
    headers = output_of(
        "readelf", "--wide", "--file-header", "--segments", "--dynamic", "--dyn-syms", program
    )
    assert re.search(r"\(FLAGS_1\).* PIE", headers), "not position-independent"
    assert re.search(r"\(FLAGS_1\).* NOW", headers), "symbols are bound lazily"
    assert "GNU_RELRO" in headers, "relocations stay writable"
    assert re.search(r"GNU_STACK.* RW ", headers), "the stack is executable"
    assert re.search(r"__\w+printf_chk", headers), "compiled without _FORTIFY_SOURCE"
    wanted = STACK_OPTIONS | {
        option for machine, option in CONTROL_FLOW_OPTIONS.items() if machine in headers
    }
    files = compiler_options(program)
    assert files, "no debug information"
    for name, options in files.items():
        assert wanted <= options, f"{name} was compiled without {wanted - options}"
