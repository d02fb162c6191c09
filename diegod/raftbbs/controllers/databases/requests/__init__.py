"""Checks a request against the state, and returns the operation that it starts. Pure."""
