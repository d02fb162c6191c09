"""Tests of diegod.raftbbs.api.git."""
