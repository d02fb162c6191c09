"""The builder for Python apps."""
