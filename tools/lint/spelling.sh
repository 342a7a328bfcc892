#!/bin/sh
# Checks the spelling of all files. The exceptions are in .codespellrc.
set -eu
cd "$(dirname "$0")/../.."
tools/files.sh | grep -vxE 'LICENSE|test/fuzz/corpus/.*|test/support/golden/.*|.*/package-lock.json' | xargs codespell
