"""Maps revisions to epochs. Each restore or quorum recovery starts a new epoch.

A restore or a recovery can undo acknowledged writes, so revisions then continue from the next
multiple of 2^40. As a result, values derived from a revision (attempts, instance guids, fencing
tokens, resume tokens) never repeat values that the cluster issued before.
"""

EPOCH_FIRST = 1
EPOCH_REVISIONS = 1 << 40
#: 2^64 revisions are 2^24 epochs.
EPOCH_MAX = 1 << 24


def epoch_of(revision: int) -> int:
    """Return the epoch in which a revision was issued."""
    return revision // EPOCH_REVISIONS + EPOCH_FIRST


def first_revision(epoch: int) -> int:
    return (epoch - EPOCH_FIRST) * EPOCH_REVISIONS
