"""Runs a real cluster under light, mixed use for hours, and checks its processes for leaks.

Start it with `make stress KIND=soak`.
"""
