"""Converts signal names to this host's signal numbers."""

import signal

from diegod.contracts.backend import BackendError


def signal_number(name: str) -> int:
    """Return the number of a signal, named with or without SIG. Raise BackendError if unknown."""
    try:
        return signal.Signals[f"SIG{name.upper().removeprefix('SIG')}"].value
    except KeyError:
        raise BackendError(f"{name} is not a valid signal on this host") from None
