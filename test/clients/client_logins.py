"""The commands with which a person adds a URL to each client and logs in, typed on a terminal."""

import contextlib
import fcntl
import os
import pty
import re
import struct
import subprocess
import termios
import threading

import fabric
from agents import ClaudeCode, Codex, GeminiCli, kill_group
from lab import WAIT_TIMEOUT_S, Log, wait_until

ESCAPE = re.compile(r"\x1b(\[[0-9;?<>=]*[ -/]*[@-~]|\][^\x07\x1b]*(\x07|\x1b\\))")


class Terminal(contextlib.AbstractContextManager):
    """A command of a client on a pseudo-terminal. The URL that it would open goes to a file."""

    def __init__(self, agent, *command):
        agent.write_file(
            "bin/xdg-open",
            '#!/bin/sh\necho "$1" > "$HOME/opening" && mv "$HOME/opening" "$HOME/opened"\n',
        )
        (agent.home / "bin/xdg-open").chmod(0o755)
        self.opened = Log(agent.home / "opened")
        self.output = b""
        self.master, slave = pty.openpty()
        fcntl.ioctl(slave, termios.TIOCSWINSZ, struct.pack("4H", 50, 200, 0, 0))
        self.process = subprocess.Popen(
            command,
            cwd=agent.home,
            stdin=slave,
            stdout=slave,
            stderr=slave,
            start_new_session=True,
            preexec_fn=fabric.die_with_parent,
            env={
                **agent.environment,
                "PATH": f"{agent.home}/bin:{agent.environment['PATH']}",
                "TERM": "xterm",
                "BROWSER": "xdg-open",
                "DISPLAY": "none:0",
            },
        )
        os.close(slave)
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self):
        with contextlib.suppress(OSError):
            while data := os.read(self.master, 65536):
                self.output += data

    def text(self):
        return ESCAPE.sub("", self.output.decode(errors="replace"))

    def expect(self, pattern):
        wait_until(
            lambda: re.search(pattern, self.text()),
            WAIT_TIMEOUT_S,
            f"the client prints {pattern!r}",
        )

    def type(self, text):
        os.write(self.master, text.encode())

    def url(self):
        wait_until(
            lambda: self.opened.text() or self.process.poll() is not None,
            WAIT_TIMEOUT_S,
            "the client opens a browser",
        )
        assert self.opened.text(), "the client has exited"
        return self.opened.text().strip()

    def succeed(self):
        assert self.process.wait(WAIT_TIMEOUT_S) == 0

    def __exit__(self, kind, *_):
        kill_group(self.process)
        self.reader.join(1)
        os.close(self.master)
        if kind:
            print(self.text()[-4000:])


def log_in_claude_code(agent, url, browse):
    with Terminal(
        agent, agent.command[0], "mcp", "add", "--scope", "user", "--transport", "http", "team", url
    ) as terminal:
        terminal.succeed()
    with Terminal(agent, agent.command[0], "mcp", "login", "team") as terminal:
        browse(terminal.url())
        terminal.succeed()


def log_in_codex(agent, _url, browse):
    with Terminal(agent, agent.command[0], "mcp", "login", "team") as terminal:
        browse(terminal.url())
        terminal.succeed()


def log_in_gemini_cli(agent, _url, browse):
    with Terminal(agent, *agent.command[:-2]) as terminal:
        terminal.expect("Type your message")
        terminal.type("/mcp auth team")
        # Until the client has loaded its commands, it sends them to the model. Wait for the completion menu.
        terminal.expect(r"\n +team\s")

        def press_enter():  # An Enter that follows other input too closely counts as pasted text.
            terminal.type("\r")
            threading.Event().wait(0.5)
            return terminal.opened.text()

        wait_until(press_enter, WAIT_TIMEOUT_S, "the client opens a browser")
        browse(terminal.url())
        terminal.expect("Successfully authenticated")


LOGINS = {ClaudeCode: log_in_claude_code, Codex: log_in_codex, GeminiCli: log_in_gemini_cli}
