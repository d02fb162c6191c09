"""Convergence for one LRP and its instances, with one concern per module.

`process_repairs` sets the order of the rules. Placement is in `auction`.

An index can have several instances, which differ in `presence`. An EVACUATING instance keeps
serving while its replacement starts. A SUSPECT instance is on a missing cell and may still run. At
most one instance of an index is ORDINARY, which means neither evacuating nor suspect.
"""
