"""`diegod route …`: lists, inspects and configures ingress routes, with one module per command."""
