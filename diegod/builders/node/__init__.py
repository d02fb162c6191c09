"""The builder of Node.js apps."""
