#!/usr/bin/env bash
# Runs a test, and reports its user and system CPU time to tools/tally.py: tools/timed.sh COMMAND...
#
# The time includes all descendants, apart from those that outlive their parent.
TIMEFORMAT='# CPU %1U %1S'
time "$@"
