"""Helpers for the tests of backup and recovery."""

import os
import uuid

from lab import wait_until


def sessions(node):
    return int(node.eval_with_retries("erlmcp_session:count()."))


def fill(node, n):
    """Create n sessions, retrying idempotently in case the node is briefly fenced."""
    ids = ", ".join(f'<<"{uuid.uuid4().hex}">>' for _ in range(n))
    expression = (
        "length([ok || {ok, _} <- [erlmcp_session:create(x, #{request_id => R}) || "
        f"R <- [{ids}]]])."
    )
    wait_until(
        lambda: node.eval(expression, timeout=60).strip() == str(n),
        120,
        f"{node} acknowledges {n} sessions",
    )


def files_of(node, *parts, prefix):
    directory = os.path.join(node.data, *parts)
    return sorted(
        os.path.join(directory, name) for name in os.listdir(directory) if name.startswith(prefix)
    )
