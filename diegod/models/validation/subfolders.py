"""Validates the `subfolder` option of the volume driver `shared_folder`, without file access."""

DRIVER = "shared_folder"
OPTION = "subfolder"


def subfolder_problem(text: str) -> str:
    """Return why this is not a valid directory in the share, or "" if it is valid."""
    if "\0" in text:
        return f"{OPTION}: contains a NUL character"
    if text.startswith("/") or ".." in text.split("/"):
        return (
            f"{OPTION}: {text} is outside the share: use a relative path without '..', like teams/a"
        )
    return ""
