"""`diegod upgrade …`: checks a cluster for a new version, and installs it on all machines."""
