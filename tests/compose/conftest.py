"""These tests take minutes, so only `make test-compose` collects them."""

import os

if "DIEGOD_TEST_COMPOSE" not in os.environ:
    collect_ignore_glob = ["test_*.py"]
