"""Colleagues who have signed in, and keep calling an upstream through their connected accounts."""

import contextlib
import json
import threading

from lab import wait_until

TIMEOUT_S = 180
TOKEN_LIFETIME_S = "3"  # for auth_router.mjs


class SignedInLoad(contextlib.AbstractContextManager):
    """Takes over a process that runs signed_in_load.mjs, with pipes in text mode."""

    def __init__(self, process):
        self.process, self.users, self.calls = process, [], []
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self):
        for line in self.process.stdout:
            self.calls.append(json.loads(line))

    def __exit__(self, *_):
        try:
            self.process.stdin.close()
            self.process.wait(TIMEOUT_S)
        finally:
            self.process.kill()
            self.reader.join(TIMEOUT_S)
        last = {call["user"]: call for call in self.calls if "error" not in call}.values()
        print(
            f"# {len(last)} signed-in users: {len(self.calls)} calls, {sum(call['login'] for call in last)} refreshes of logins, "
            f"{sum(call['connection'] for call in last)} of connections, "
            f"slowest {max((call.get('ms', 0) for call in self.calls), default=0)} ms, {len(self.failed())} failed {self.failed()[:5]}"
        )

    def failed(self):
        return [call for call in self.calls if "error" in call]

    def add_user(self):
        self.users.append(f"colleague{len(self.users)}")
        print(self.users[-1], file=self.process.stdin, flush=True)

    def wait_refreshed(self):
        """Wait until each user's login and connection have been refreshed and used twice more."""
        since = len(self.calls)

        def refreshed():
            assert self.process.poll() is None, "a user could not sign in or connect"
            return all(
                len(
                    {
                        call[token]
                        for call in self.calls[since:]
                        if call["user"] == user and token in call
                    }
                )
                > 2
                for user in self.users
                for token in ("login", "connection")
            )

        wait_until(refreshed, TIMEOUT_S, "all tokens have been refreshed")
