"""The harness that compares a guide with the output of its commands."""

import subprocess

import pytest

import guides

PAGE = """# Guide

```sh
name=carol
```

```console
$ greeting=hello
$ echo "$greeting" \\
    "$name"; false
hello carol
$ seq 5 >&2
1
...
5
```
"""


def follow(monkeypatch, directory, page, **options):
    (directory / "guide.md").write_text(page)
    monkeypatch.setattr(guides, "DOC", directory)
    transcript = guides.Transcript(may_fail=["echo"])
    script = transcript.script("guide.md", **options)
    transcript.check(
        subprocess.run(
            ["bash", "-ec", script], stdout=subprocess.PIPE, text=True, check=False
        ).stdout
    )


def test_matching_output(monkeypatch, tmp_path):
    """a guide passes if its commands print what it shows"""
    follow(monkeypatch, tmp_path, PAGE)


def test_different_output(monkeypatch, tmp_path):
    """a guide fails if a command prints something else"""
    with pytest.raises(AssertionError, match="the page shows 'carol', but the output has 'dave'"):
        follow(monkeypatch, tmp_path, PAGE, before={"greeting=": "name=dave\n"})


@pytest.mark.parametrize("command", ["name=carol", "greeting=hello", "seq 5 >&2"])
def test_failure(monkeypatch, tmp_path, command):
    """a command must succeed, unless the test allows it to fail"""
    with pytest.raises(AssertionError, match="did not run"):
        follow(monkeypatch, tmp_path, PAGE.replace(command, "false"))


def test_unknown_block(monkeypatch, tmp_path):
    """a test notices that the block before which it acts is gone"""
    with pytest.raises(AssertionError, match="no block"):
        follow(monkeypatch, tmp_path, PAGE, before={"removed": "true\n"})
