"""Give a new cluster the history of one that has been in use, where a failover takes other paths."""

import re

from lab import WAIT_TIMEOUT_S, wait_until

REVISIONS = 3
WRITES_PER_POLL = 256
WRITE_BYTES = 1000  # a snapshot also waits until the log is large beside the state
SNAPSHOT_TIMEOUT_S = 300  # the default snapshot_threshold takes thousands of commits


def has_snapshot(node):
    metrics = node.admin("metrics", "erlmcp_snapshots_total", code=None).text
    return re.search(r"^erlmcp_snapshots_total [1-9]", metrics, re.M)


def write_until_snapshot(lab):
    leader = lab.leader()
    created = leader.eval_with_retries("erlmcp_session:create(lab).")
    session = re.search(r'<<".*">>', created)[0]

    def write_and_check():
        leader.eval(
            f'[erlmcp_session:put({session}, filler, binary:copy(<<"x">>, {WRITE_BYTES}))'
            f" || _ <- lists:seq(1, {WRITES_PER_POLL})]."
        )
        return all(map(has_snapshot, lab.nodes))

    wait_until(write_and_check, SNAPSHOT_TIMEOUT_S, "every node has taken a snapshot")


def age(lab, revise):
    """Leave a running cluster with several revisions, a snapshot and an earlier failover.

    Each call of revise() must apply a new revision. The last one follows the snapshot, so the
    former leader recovers some revisions from its snapshot and one from its log.
    """
    for _ in range(REVISIONS - 1):
        revise()
    write_until_snapshot(lab)
    revise()
    leader = lab.leader()
    leader.kill9()
    lab.leader_without(leader)
    leader.start()
    lab.wait_ready()
    wait_until(
        lambda: leader.wait_status()["revision"] >= REVISIONS,
        WAIT_TIMEOUT_S,
        f"{leader} has recovered {REVISIONS} revisions",
    )
