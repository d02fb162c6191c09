"""Converts a Windows exit code to an exit status from 0 to 255.

This module does no I/O.
"""

from diegod.contracts.backend import Exit

#: The HCS control event for each signal name. KILL has none: it terminates the process.
SIGNALS = {
    "TERM": "CtrlShutdown",
    "INT": "CtrlC",
    "QUIT": "CtrlBreak",
    "HUP": "CtrlClose",
}
NUMBERS = {"HUP": 1, "INT": 2, "QUIT": 3, "KILL": 9, "TERM": 15}

_CONTROL_C_EXIT = 0xC000013A  # the exit code after an unhandled control event
_CRASHES = {0xC0000005: 11, 0xC00000FD: 11, 0xC000001D: 4, 0xC0000094: 8, 0xC0000409: 6}
_STATUS_MAX = 255


def exit_from_code(code: int, signal: str = "") -> Exit:
    """Convert an exit code. `signal` is the last signal sent to the process, if any."""
    if signal == "KILL":
        return Exit(128 + NUMBERS["KILL"])
    if code == _CONTROL_C_EXIT:
        return Exit(128 + NUMBERS.get(signal, NUMBERS["INT"]))
    if code in _CRASHES:
        return Exit(128 + _CRASHES[code])
    return Exit(code if 0 <= code <= _STATUS_MAX else _STATUS_MAX)  # a failure never becomes 0
