"""Decides which HTTPS certificates a router orders and serves, and reports their state."""
