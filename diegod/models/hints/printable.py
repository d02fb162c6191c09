"""Makes untrusted text safe to print."""


def one_line(text: str) -> str:
    """Make untrusted text safe for a terminal: replace line breaks and control characters."""
    return "".join(each if each.isprintable() else " " for each in text).strip()
