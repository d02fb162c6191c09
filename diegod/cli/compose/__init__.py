"""`diegod deploy` and `diegod compose …`: run and manage a Compose project."""
