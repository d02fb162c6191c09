"""Real web applications behind a real router. `make test-ingress` runs these tests."""
