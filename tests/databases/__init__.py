"""Databases on a dev cluster, with the images that users get."""
