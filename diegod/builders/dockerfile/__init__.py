"""Builds from a Dockerfile: the images that it needs, and the task that runs buildah."""
