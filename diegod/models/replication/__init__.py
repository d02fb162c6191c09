"""Replicated volumes: the times of write leases, and the rules of promotion and of mounts."""
