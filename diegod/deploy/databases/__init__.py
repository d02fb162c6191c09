"""The operations of `diegod db`, which store the parts of a database's record (decision 0064)."""
