"""Real web applications behind a real router. `make test SUITE=ingress` runs these tests."""
