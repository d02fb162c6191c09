"""Backs up a cell's volumes to its own disk and off-site, and refills volumes from backups."""
