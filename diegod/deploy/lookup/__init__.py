"""Finds records in the cluster by the names that users give them."""
