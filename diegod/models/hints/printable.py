"""Makes untrusted text safe to print."""

_TAIL_LINES = 15


def one_line(text: str) -> str:
    """Make untrusted text safe for a terminal: replace line breaks and control characters."""
    return "".join(each if each.isprintable() else " " for each in text).strip()


def last_lines(output: bytes | bytearray) -> list[str]:
    """Return the end of a program's output, for the details of an error."""
    lines = output.decode(errors="replace").splitlines()
    return [one_line(each.removeprefix("error: ")) for each in lines if each.strip()][-_TAIL_LINES:]
