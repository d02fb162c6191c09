"""The builder of Go apps."""
