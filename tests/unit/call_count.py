"""Measures work as a number of function calls, which does not depend on the machine's load."""

import gc
import sys
from collections.abc import Callable


def calls(work: Callable[[], object]) -> int:
    counted = 0

    def count(*_: object) -> None:
        nonlocal counted
        counted += 1

    gc.disable()  # a collection would add its callbacks, and the finalizers of earlier tests
    sys.setprofile(count)
    try:
        work()
    finally:
        sys.setprofile(None)
        gc.enable()
    return counted
