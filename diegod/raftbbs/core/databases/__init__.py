"""The records of databases, and their effect on the commands of other kinds."""
