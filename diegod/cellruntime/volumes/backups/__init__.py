"""Backs up a cell's volumes to the off-site repository, and refills lost volumes."""
