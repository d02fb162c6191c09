"""`diegod apply`, `plan` and `export`: commands that handle several kinds of document.

This package may import the commands of each kind. Does not belong here: code that handles only
one kind.
"""
