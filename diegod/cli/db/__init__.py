"""`diegod db …`: creates, binds, imports and restores databases."""
