"""Builds images on this machine, and imports or pulls them into the cluster."""
