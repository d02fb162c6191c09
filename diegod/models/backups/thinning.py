"""Decides which local backups to retain, so that any mistake of the last week can be undone."""

from collections.abc import Mapping
from itertools import pairwise

HOUR_S, DAY_S, WEEK_S = 3600, 86_400, 7 * 86_400


def thinned(taken_at_s: Mapping[str, float], now_s: float) -> list[str]:
    """Return the ids of the backups to delete, oldest first.

    A backup has the best known state until the next one, which can be much later. So its age counts
    from then. All backups stay for a day. The last of each day, and the oldest, stay for a week.
    """
    oldest_first = sorted(taken_at_s, key=lambda each: (taken_at_s[each], each))
    expired: list[str] = []
    for position, (each, successor) in enumerate(pairwise(oldest_first)):
        ends_day = taken_at_s[each] // DAY_S != taken_at_s[successor] // DAY_S
        if now_s - taken_at_s[successor] >= (WEEK_S if ends_day or not position else DAY_S):
            expired.append(each)
    return expired
