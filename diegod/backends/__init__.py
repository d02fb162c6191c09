"""Public base classes and shared code for backend authors.

The backend interface is in `diegod.contracts`. The backends that users select by name are in their
own packages.
"""
