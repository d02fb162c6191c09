"""The cell's disk: container directories, measurements, usage limits and garbage collection."""
