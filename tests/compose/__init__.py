"""Compose projects on real containers, compared with Docker."""
