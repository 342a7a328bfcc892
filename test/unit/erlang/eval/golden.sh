#!/bin/sh
# Compares the evaluator with recorded Erlang/OTP results. Does not require Erlang.
#
# usage: golden.sh EVAL_CASES EXPRESSIONS EXPECTED
set -eu

"$1" "$2" | diff -u "$3" -
