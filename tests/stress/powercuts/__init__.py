"""Machines that lose their power at random moments of a load, one after the other.

`make stress KIND=powercuts`: three machines, made as the manual says, each with all roles. All that
was acknowledged must be there in the end, and what ran must run again soon.
"""
