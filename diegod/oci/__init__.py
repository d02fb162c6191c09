"""What all backends with an OCI runtime share: networks, root file systems, cgroups and logs.

This package is private, and runs only on Linux. Plugins import `diegod.backends.oci`.
Does not belong here: the behaviour of one runtime (`plugins/runc`, `plugins/gvisor`).
"""
