"""Task arrays, which run one task (an "element") for each index in a list of indexes."""
