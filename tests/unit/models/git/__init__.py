"""Tests of diegod.models.git."""
