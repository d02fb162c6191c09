"""The Debian package, made and installed: `make test SUITE=packages`."""
