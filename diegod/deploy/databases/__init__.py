"""The client's part of `diegod db`: requests for operations, roles, dumps and summaries."""
