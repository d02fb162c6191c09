"""A cell with the Windows backend, on a real Windows Python under Wine."""
