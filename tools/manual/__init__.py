"""Builds the manual as a static site with search, from the repository's Markdown files."""
