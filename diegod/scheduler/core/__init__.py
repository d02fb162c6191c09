"""The brain's decisions, as pure functions of a snapshot and a given time.

This package must not use clocks, randomness, asyncio or logging, and must not call the BBS.
"""
