"""File layers on a cell: unpacking them, caching them, and seeding volumes from them."""
