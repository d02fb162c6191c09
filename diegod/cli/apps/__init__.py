"""`diegod push` and `diegod app …`: build apps from source code, and manage their releases."""
