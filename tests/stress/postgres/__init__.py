"""`make stress KIND=postgres`: faults under a database from `db create --replicas 3`."""
