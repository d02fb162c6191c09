"""Rules for replicated volumes: lease durations, replica promotion and allowed mounts."""
