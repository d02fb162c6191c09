"""Public base classes and shared code for backend authors.

Does not belong here: the interface (`diegod.contracts`), and backends that users select by name.
"""
