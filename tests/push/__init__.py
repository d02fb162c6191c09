"""Tests of `diegod push` with real builds. `make test SUITE=push` runs them."""
