"""Rules that all layers share: limits, validation, defaults, state transitions and errors.

The rules work on the generated messages of `diegod.v1`, which are the data model of every layer.
Like a `core` package, this package must not use storage, the network, a clock or any other I/O. A
"row" is a record that the BBS stores, such as a `Task`, a `DesiredLrp` or an `ActualLrp`.
"""
