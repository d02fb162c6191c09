"""Tests of diegod.git_runner."""
