"""Rules for replicated volumes: their replicas, moves and failovers, and data that is set aside."""
