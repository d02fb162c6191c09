"""The built-in database engines, and the lookup of all installed ones.

Does not belong here: the code that runs in a database's container (`diegod.database_tools`).
"""
