"""Decides who may sign in to the dashboard, and as which user."""

from collections.abc import Collection, Iterable
from hmac import compare_digest

from diegod.models import limits
from diegod.models.timestamps import NS_PER_S, nanoseconds
from diegod.v1.user_pb2 import Credential, User

#: It does not reveal to a stranger whether the link has ever existed.
BAD_LINK = (
    "this link is not valid, was already used, or has expired. Create a new one: diegod user link"
)


def mapped_user(users: Iterable[User], email: str, groups: Collection[str]) -> tuple[str, str]:
    """Return the user's name and the group that admits the person. Both are empty for a stranger.

    `email` is verified or empty, and takes precedence. Among groups, the highest role does.
    """
    ordered = sorted(users, key=lambda user: (-user.role, user.name))
    by_email = ((user.name, "") for user in ordered if email in user.emails)
    by_group = ((user.name, each) for user in ordered for each in user.groups if each in groups)
    return next(by_email, None) or next(by_group, ("", ""))


def is_mapped(user: User, person: str, group: str) -> bool:
    return group in user.groups if group else person in user.emails


def is_unused_link(credential: Credential, link_sha256: bytes, now_ns: int) -> bool:
    is_recent = now_ns < nanoseconds(credential.since) + limits.SIGN_IN_LINK_S * NS_PER_S
    return is_recent and bool(link_sha256) and compare_digest(credential.link_sha256, link_sha256)
