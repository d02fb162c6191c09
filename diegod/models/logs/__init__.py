"""The periods, lines and owners of container logs, which cells and clients share."""
