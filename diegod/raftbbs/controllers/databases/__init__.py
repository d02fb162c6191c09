"""Carries out the operations of databases on the leader.

`requests` checks a request, and `steps` decides each action. Both are pure: they read the state,
and yield `actions`, which `performer` carries out. `controller` runs one operation per database.
"""
