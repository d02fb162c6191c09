"""A BBS member's data on disk: one LMDB environment and the layout of its tables.

`environment` is the only module that imports `lmdb`. It provides tables, transactions, and one
exception for disk failures. `envelope` is the format of every stored value. `identity` records
which cluster and member a store belongs to. The rules that interpret the values are in
`raftbbs.core`, and the replicated log is in `raftbbs.raft`.
"""
