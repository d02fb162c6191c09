"""Runs the test suites for `make test` and `make test-all`."""
