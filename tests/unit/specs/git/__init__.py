"""Tests of diegod.specs.git."""
