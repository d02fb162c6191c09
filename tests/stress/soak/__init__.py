"""Runs a real cluster under light, mixed use for hours, and checks its processes for leaks.

Start it with `make stress KIND=soak`. The load is light, so other work can run concurrently: a
leak depends on the number of operations and the duration, not on the rate.
"""
