"""Example tool: read JSON arguments from standard input and print the result."""
import json
import sys

arguments = json.load(sys.stdin)
print(arguments["a"] + arguments["b"])
