"""Decides whether the instances of an LRP have started, for clients and for the leader."""
