"""Decides which local backups to retain, so that any mistake of the last week can be undone."""

from collections.abc import Mapping

HOUR_S, DAY_S, WEEK_S = 3600, 86_400, 7 * 86_400


def thinned(taken_at_s: Mapping[str, float], now_s: float) -> list[str]:
    """Return the ids of the backups to delete, oldest first.

    All backups of the last day stay, and the first of each earlier day. The newest one that is a
    week old stays too, because it has the state of a week ago. The newest backup always stays.
    """
    oldest_first = sorted(taken_at_s, key=lambda each: (taken_at_s[each], each))
    expired = [each for each in oldest_first if now_s - taken_at_s[each] >= WEEK_S]
    daily: dict[float, str] = {}
    for each in oldest_first[len(expired) :]:
        daily.setdefault(taken_at_s[each] // DAY_S, each)
    retained = {*expired[-1:], *daily.values(), *oldest_first[-1:]}
    return [x for x in oldest_first if x not in retained and now_s - taken_at_s[x] >= DAY_S]
