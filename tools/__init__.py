"""Scripts that install, test, document and package diegod."""
