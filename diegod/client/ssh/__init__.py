"""Reaches a machine with the user's OpenSSH client: for commands, and as a tunnel to the API."""
