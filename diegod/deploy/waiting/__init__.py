"""Waits for rollouts, jobs and removals, and reports their progress."""
