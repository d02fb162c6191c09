"""`diegod user …`: manages users, their roles, and credentials for pipelines."""
