"""The API of Git connections, and the limits of a deployment's credential."""
