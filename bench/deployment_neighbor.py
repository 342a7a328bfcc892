"""Another program on the benchmark's machine, which takes half a processor until it is killed."""

import time

SHARE = 0.5
PERIOD_S = 0.1


def main() -> None:
    """Count CPU time, so that the share does not shrink when the machine is saturated."""
    began, used = time.monotonic(), time.process_time()
    while True:
        while time.process_time() - used < SHARE * (time.monotonic() - began + PERIOD_S):
            pass
        time.sleep(PERIOD_S)


if __name__ == "__main__":
    main()
