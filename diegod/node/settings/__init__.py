"""Applies cluster-wide settings to the roles of a machine."""
