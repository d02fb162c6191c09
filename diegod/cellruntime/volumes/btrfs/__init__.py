"""The btrfs pool that stores replicated volumes, and the fence that stops their writers."""
