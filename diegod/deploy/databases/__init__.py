"""Databases: a template over an LRP, a volume, secrets and a schedule (decision 0060)."""
