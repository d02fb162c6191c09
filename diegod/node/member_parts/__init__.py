"""The parts of the BBS role that depend on its machine: its address, its disk and its files."""
