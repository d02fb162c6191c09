"""Records the history of metrics in SQLite, for cells and routers."""
