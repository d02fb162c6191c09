"""Marks the advice that a plan infers from the text of a source, whose settings it cannot run."""


def guess(advice: str) -> str:
    return f"Guess: {advice}"
