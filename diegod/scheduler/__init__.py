"""The brain (scheduler): places tasks and instances on cells, and repairs the cluster's state.

`core` makes the decisions (convergence and the auction), `strategies` score cells, `brain` runs the
loop around them, and `interfaces` lists its external dependencies. The brain can rebuild all of its
state from the BBS.

The package uses these words:

- A term is the period in which one brain holds the brain lock and is active.
- A round is one iteration of the active brain's main loop.
- The snapshot is the brain's copy of the BBS's records (rows). The watch is the stream of changes
  that keeps the snapshot up to date.
- A key identifies one object that convergence checks, such as a task or an LRP.
- A mass loss is the loss of many cells at once. It pauses repairs that stop or replace workloads.
"""
