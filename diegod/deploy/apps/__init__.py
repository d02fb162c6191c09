"""Builds apps from source code, and deploys their releases. Start at `pushing.py`."""
