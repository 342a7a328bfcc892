"""Record client operations as a history for lincheck.

The format is that of sim/lin/history_json.c.
"""

import json
import os
import subprocess

LINCHECK_MAX_S = 300
EXIT_OK = 0


class History:
    """A log of operations. Call begin() on invocation and end() once the outcome is known."""

    def __init__(self):
        self.operations = []

    def begin(self, process, f, key, value, since):
        """Record an invocation. Its outcome is unknown until end() is called."""
        operation = {
            "process": process,
            "f": f,
            "key": key,
            "value": value,
            "since": since,
            "until": None,
            "outcome": "unknown",
        }
        self.operations.append(operation)
        return operation

    @staticmethod
    def end(operation, until, outcome="ok"):
        """Record that the operation succeeded or, with the outcome "fail", that it had no effect."""
        operation.update(until=until, outcome=outcome)

    def read(self, process, data, keys, since, until):
        """Record a multi-key read as one read per key. Missing keys are null."""
        for key in keys:
            self.end(self.begin(f"{process} {key}", "read", key, data.get(key), since), until)

    def events(self):
        """Return the events sorted by time, with invocations first on ties."""
        events = []
        for operation in self.operations:
            argument = None if operation["f"] == "read" else operation["value"]
            events.append((operation["since"], 0, "invoke", argument, operation))
            if operation["until"] is not None:
                events.append(
                    (operation["until"], 1, operation["outcome"], operation["value"], operation)
                )
        events.sort(key=lambda event: event[:2])
        return events

    def save(self, path):
        """Write the JSON lines; times are microseconds."""
        os.makedirs(os.path.dirname(os.path.abspath(path)), exist_ok=True)
        with open(path, "w", encoding="utf-8") as file:
            for time, _, kind, value, operation in self.events():
                json.dump(
                    {
                        "process": operation["process"],
                        "type": kind,
                        "f": operation["f"],
                        "key": operation["key"],
                        "value": value,
                        "time": int(time * 1e6),
                    },
                    file,
                )
                file.write("\n")


def lincheck(build, path):
    """Run lincheck on a history file and return (passed, output)."""
    done = subprocess.run(
        [os.path.join(build, "sim", "lin", "lincheck"), path],
        capture_output=True,
        text=True,
        timeout=LINCHECK_MAX_S,
        check=False,
    )
    return done.returncode == EXIT_OK, (done.stdout + done.stderr).strip()
