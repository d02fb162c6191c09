"""Deploys and manages Compose projects. `deployment.py` has the order of the steps."""
