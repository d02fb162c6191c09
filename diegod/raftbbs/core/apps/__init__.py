"""Rules for apps: their locks, releases and removal, and the workloads that belong to them."""
