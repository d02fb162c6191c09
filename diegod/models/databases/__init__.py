"""The rules for databases that the BBS and its clients share. They apply to every engine."""
