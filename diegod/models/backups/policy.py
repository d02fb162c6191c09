"""The schedule and the retention of off-site backups."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass

EVERY_H, KEEP, KEEP_WEEKLY = "backup.every_h", "backup.keep", "backup.keep_weekly"
DRILL = (
    "this cluster is a drill: off-site backups, task schedules, Git polling and alerts are off, "
    "and databases only read their own repositories"
)
_WEEK_S = 7 * 86_400


@dataclass(frozen=True)
class BackupPolicy:
    every_h: float = 6.0
    keep: int = 28  # the newest backups
    keep_weekly: int = 8  # the last backup of this many weeks that have one

    @property
    def every_s(self) -> float:
        return self.every_h * 3600

    def expired(
        self, taken_at_s: Mapping[str, float], just_verified: str, damaged: Collection[str] = ()
    ) -> list[str]:
        """Return the ids of the backups to delete, after the backup `just_verified` succeeded.

        `just_verified` is never deleted, even if a wrong clock makes it look old. No backup is
        deleted for its age alone. A damaged backup expires like any other backup, but never causes
        an intact backup to expire.
        """
        if any(each in taken_at_s for each in damaged):
            intact = {name: at for name, at in taken_at_s.items() if name not in damaged}
            old = [each for each in self.expired(taken_at_s, just_verified) if each in damaged]
            return [*old, *self.expired(intact, just_verified)]
        newest_first = sorted(taken_at_s, key=lambda each: (-taken_at_s[each], each))
        weekly: dict[float, str] = {}
        for each in newest_first:
            weekly.setdefault(taken_at_s[each] // _WEEK_S, each)
        retained = {just_verified, *newest_first[: self.keep]}
        retained.update([*weekly.values()][: self.keep_weekly])
        return [each for each in newest_first if each not in retained]


def policy_from(value_of: Callable[[str], str]) -> BackupPolicy:
    """Build the policy. `value_of` returns a cluster setting's value, or "" if it is not set."""
    return BackupPolicy(
        float(value_of(EVERY_H) or BackupPolicy.every_h),
        int(value_of(KEEP) or BackupPolicy.keep),
        int(value_of(KEEP_WEEKLY) or BackupPolicy.keep_weekly),
    )


def _number(kind: type[float], least: float, most: float) -> Callable[[str], str]:
    def normalize(text: str) -> str:
        expected = f"must be {'an integer' if kind is int else 'a number'} from {least} to {most}"
        try:
            value = kind(text)
        except ValueError:
            raise ValueError(expected) from None
        if not least <= value <= most:
            raise ValueError(expected)
        return f"{value:g}"

    return normalize


#: Key of a cluster setting -> the function that validates and normalizes its value.
NORMALIZERS: Mapping[str, Callable[[str], str]] = {
    EVERY_H: _number(float, 0.01, 8760),
    KEEP: _number(int, 1, 1000),
    KEEP_WEEKLY: _number(int, 0, 520),
}
