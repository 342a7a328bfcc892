"""Example of a slow tool that reports progress as JSON lines on standard error."""
import json
import sys
import time

arguments = json.load(sys.stdin)
days = arguments.get("days", 5)
for day in range(days):
    time.sleep(1)
    print(json.dumps({"progress": day + 1, "total": days}), file=sys.stderr, flush=True)
print(f"{arguments['city']}: sun for {days} days")
