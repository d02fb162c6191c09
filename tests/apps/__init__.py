"""The example specs for etcd, Redis, PostgreSQL and Patroni under faults."""
