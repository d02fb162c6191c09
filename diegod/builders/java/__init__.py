"""The builder of Java apps."""
