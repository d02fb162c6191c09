"""Compares the BBS with etcd on this machine, in one run and with the same kind of client.

    python -m benchmarks.bbs [PART…] [--rows N …] [-o json]

Both clusters have three members, use TLS everywhere, and flush every write to the same disk. They
are measured alternately, so that a busy machine affects both. There are no assertions: each row
reports whether its goal was met. `docs/benchmarks.md` has results.
"""
