"""Connects apps to Git repositories, and follows their deployments."""
