"""Monitors the BBS members, and acts on the rules of `raftbbs.core.members`."""
