"""Forwards local TCP ports to containers, for `diegod port-forward` and the SDK."""
