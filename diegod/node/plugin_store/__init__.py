"""The third-party plugins of a machine that has the Debian package.

`diegod plugin install` runs this package as root over SSH, and the package's postinst runs it after
an upgrade. Does not belong here: discovering and loading plugins (`diegod.plugins`).
"""
