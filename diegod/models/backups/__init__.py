"""The rules of off-site backups: destinations, the schedule and retention."""
