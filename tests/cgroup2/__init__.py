"""Tests that need a kernel with only cgroup v2: `make test SUITE=cgroup2`."""
