"""The programs of a PostgreSQL database with three members. Decision 0063 has the design.

A member is one container with etcd, Patroni and PostgreSQL. Only Patroni chooses the primary.
"""
