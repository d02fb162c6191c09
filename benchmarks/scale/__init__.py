"""Benchmarks a large cluster with real members, a real brain and real agents without containers."""
