"""The builder of PHP apps."""
