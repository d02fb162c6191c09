"""Operations on the bindings of a database, whose workloads can be apps or any others."""
