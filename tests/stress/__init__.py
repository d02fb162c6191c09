"""The stress tests, which inject random faults and check invariants: `make stress KIND=…`."""
