"""The parts of fuzz_nodes.py. Every party that talks to the nodes is a task in one event loop."""
