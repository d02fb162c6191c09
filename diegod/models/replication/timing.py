"""The intervals of replication. Cells of different releases must agree on the lease times."""

#: The time between the starts of two transfers to a replica.
SNAPSHOT_EVERY_S = 3.0
#: The longest write lease, from the BBS or from a replica. It outlasts a restart of the agent.
WRITE_LEASE_S = 15.0
#: How long a write lease from the BBS outlasts the lease of the primary's cell.
BBS_LEASE_EXTRA_S = 4.0
#: The time that the fence has to kill the writers. It also covers different clock rates.
FENCE_MARGIN_S = 1.0
#: How long a promotion waits for the offer of a replica whose cell is present.
OFFERS_WAIT_S = 25.0
