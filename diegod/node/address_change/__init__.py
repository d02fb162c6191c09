"""Adopts a new address for all roles of this machine: `diegod machine set-address`."""
