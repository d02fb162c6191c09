"""The built-in builders, and the staging task that runs the plan of any builder."""
