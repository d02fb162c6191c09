"""Off-site backups of the store and the images, in a restic repository."""
