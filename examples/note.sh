#!/bin/sh
# Example of a mutating tool: append a line to a file.
read -r arguments
echo "$arguments" | jq -r .text >>"${NOTES:-notes.txt}"
echo "noted"
