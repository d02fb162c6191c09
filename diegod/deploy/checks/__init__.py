"""Finds what the cluster would reject or not support, before anything is stored."""
