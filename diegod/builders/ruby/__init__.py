"""The builder of Ruby apps."""
