"""`make stress KIND=failovers`: faults under PostgreSQL and SQLite on replicated volumes."""
