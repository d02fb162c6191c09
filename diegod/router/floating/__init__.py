"""Floating addresses: IP addresses that the routers share through keepalived (VRRP)."""
