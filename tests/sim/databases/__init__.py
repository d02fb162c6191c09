"""Simulates the operations of databases, with the real controller, brain, cells and clients."""
