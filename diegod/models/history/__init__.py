"""The history of metrics: its samples and intervals, their merging, and failing sites."""
