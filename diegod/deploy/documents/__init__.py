"""Reads, plans and stores the documents of spec files."""
