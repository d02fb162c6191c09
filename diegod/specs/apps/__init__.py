"""Reads Procfiles and Cloud Foundry manifests, and converts releases to definitions."""
