"""`diegod backup`: off-site backups of the complete cluster."""
