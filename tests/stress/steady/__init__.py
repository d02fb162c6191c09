"""Sends continuous requests to a service while its instances move and parts of the cluster fail."""
