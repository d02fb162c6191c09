"""The exit statuses of roles, and the error that stops a role from starting."""

DONE = 0  # the role stopped on request
FAILED = 1  # the role could not start; its last line of output gives the reason
WRONG_USAGE = 2  # the settings are invalid
FATAL = 70  # the store or the Raft log failed; no write of the failed batch was acknowledged
HOST_FAULT = 71  # the host has a fault, such as a missing program; restart until it is repaired
REPLACED = 75  # the store or the settings were replaced; restart the role immediately
PERMANENT_FAILURE = 78  # a restart cannot help, as with another cluster's data or a damaged store


class StartError(Exception):
    """A role cannot start. The message states in one line what failed, why, and what to do."""

    def __init__(self, message: str, status: int = FAILED) -> None:
        super().__init__(message)
        self.message = message
        self.status = status
