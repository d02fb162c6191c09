"""The definitions of which a database consists. Pure."""
