"""The rules for following Git repositories."""
