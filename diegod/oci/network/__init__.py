"""The containers' network: the bridge, namespaces, addresses and the firewall."""
