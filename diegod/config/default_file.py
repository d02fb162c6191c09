"""The path of a machine's settings file, for code that must not import the settings schema."""

from pathlib import Path

DEFAULT_FILE = Path("/etc/diegod/diegod.toml")
