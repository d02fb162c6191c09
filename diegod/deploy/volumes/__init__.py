"""Lists the backups of volumes, and restores or recovers a volume from them."""
