"""`diegod compose …`: runs and manages a Compose project."""
