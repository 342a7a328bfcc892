"""Ordinary documents of 80 kB, as a model passes them to a tool."""

import json


def repeated(item):
    """Return a list of an item whose most compact JSON text has at least 80 kB."""
    return [item] * (1 + 80000 // (1 + len(json.dumps(item, separators=(",", ":")))))


DOCUMENTS = {
    "table": repeated(["cell"] * 10),
    "prices": repeated([12.5] * 10),
    "counts": repeated([42] * 10),
    "records": repeated({"id": 1042, "name": "Ada", "team": "sre", "hours": 7.5, "open": True}),
    "page": repeated(
        {"type": "paragraph", "paragraph": {"rich_text": [{"text": {"content": "A line."}}]}}
    ),
}
