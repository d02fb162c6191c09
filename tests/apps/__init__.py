"""The example specs for etcd and Redis under faults."""
