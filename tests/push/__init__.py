"""Tests of `diegod push` with real builds. `make test-push` runs them."""
