"""The error type of this package. It is shown to the user as one line, without a traceback."""


class SecurityError(Exception):
    """An error that states in one line what is wrong, why, and what to do about it."""

    def __init__(self, message: str) -> None:
        super().__init__(message)
        self.message = message


class CertificateDateError(SecurityError):
    """A certificate is not valid at this time, perhaps because the clock is wrong."""
