"""The changes that a page can make. Each one calls what its command calls.

offers (the buttons of a record) ─► page ─► running ─► catalog ─► diegod.deploy
"""
