"""The builder of Rust apps."""
