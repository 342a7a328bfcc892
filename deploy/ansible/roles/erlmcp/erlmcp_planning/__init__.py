"""The decisions that the playbook makes on the operator's machine, independent of Ansible.

They are in Python because each Ansible task costs a round trip, and conditions in Jinja are hard to
review.

`nodes` and `hosts` map the inventory names of reachable hosts to the results of
library/erlmcp_inspect.py.
"""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "module_utils"))


class PlanError(Exception):
    """The run must stop. The message names the cause and the fix, and has no secrets."""


def require(condition, message):
    if not condition:
        raise PlanError(message)
