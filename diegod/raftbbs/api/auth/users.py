"""UserService: adds, lists and removes users. `permissions.py` enforces their roles."""

import re
from collections.abc import Iterator

from diegod.internal.v1 import command_pb2 as c
from diegod.models import limits
from diegod.models.errors import Problem
from diegod.models.validation import field_rules as rules
from diegod.raftbbs.api.member_handle import MemberHandle, invalid
from diegod.rpc.handlers import Handlers
from diegod.security.errors import SecurityError
from diegod.security.identity import Principal, Role
from diegod.v1 import user_pb2 as api

_SERVICE = "diegod.v1.UserService"
_EMAIL = re.compile(r"[\w.!#$%&'+/=?^`{|}~-]+@[\w.-]+", re.ASCII)


class UserService:
    def __init__(self, handle: MemberHandle) -> None:
        self._handle = handle

    def handlers(self) -> Handlers:
        return {
            f"{_SERVICE}/Set": self.set,
            f"{_SERVICE}/List": self.list,
            f"{_SERVICE}/Remove": self.remove,
        }

    async def set(self, request: api.SetUserRequest, caller: Principal) -> api.SetUserReply:
        if problems := list(_problems(request, caller.cluster)):
            raise invalid(problems)
        with self._handle.state() as state:
            was_known = state.user(caller.id) is not None
            before = state.user(request.name) or api.User()
        save = c.SaveUser(name=request.name, role=request.role, domains=request.domains)
        save.emails.extend(each.lower() for each in request.emails)
        save.groups.extend(request.groups)
        save.subjects.extend(request.subjects)
        await self._handle.write(caller, request, c.Command(save_user=save))
        with self._handle.state() as state:
            user, own = state.user(request.name), state.user(caller.id)
        became = not was_known and own is not None and request.name != caller.id
        mapped = {*save.emails, *save.groups, *save.subjects}
        unmapped = sorted({*before.emails, *before.groups, *before.subjects} - mapped)
        return api.SetUserReply(user=user, caller_became_admin=became, unmapped=unmapped)

    async def list(self, request: api.ListUsersRequest, caller: Principal) -> api.ListUsersReply:
        await self._handle.read(request.stale)
        with self._handle.state() as state:
            reply = api.ListUsersReply(users=state.users(), revision=state.counters().revision)
        if not any(each.name == caller.id and each.role == api.User.ADMIN for each in reply.users):
            for other in (each for each in reply.users if each.name != caller.id):
                del other.emails[:], other.groups[:], other.subjects[:]
        return reply

    async def remove(
        self, request: api.RemoveUserRequest, caller: Principal
    ) -> api.RemoveUserReply:
        command = c.Command(remove_user=c.RemoveUser(name=request.name))
        outcome = await self._handle.write(caller, request, command)
        return api.RemoveUserReply(revision=outcome.revision)


def _problems(request: api.SetUserRequest, cluster: str) -> Iterator[Problem]:
    try:
        Principal(cluster, Role.USER, request.name)
    except SecurityError as error:
        yield Problem("name", error.message)
    if request.role not in api.User.Role.values():
        yield Problem("role", f"{request.role} is not a role that this version supports")
    if len(request.domains) > limits.USER_DOMAINS_MAX:
        allowed = limits.USER_DOMAINS_MAX
        yield Problem("domains", f"has {len(request.domains)} entries; the limit is {allowed}")
    for number, domain in enumerate(request.domains):
        yield from rules.required(f"domains[{number}]", domain)
        yield from rules.domain(f"domains[{number}]", domain)
    if request.role == api.User.ADMIN and request.domains:
        yield Problem("domains", "must be empty for an admin, who has access to the whole cluster")
    yield from _identity_problems(request)


def _identity_problems(request: api.SetUserRequest) -> Iterator[Problem]:
    lists = {"emails": request.emails, "groups": request.groups, "subjects": request.subjects}
    if sum(map(len, lists.values())) > limits.USER_IDENTITIES_MAX:
        yield Problem(
            "emails", f"with groups and subjects exceed {limits.USER_IDENTITIES_MAX} entries"
        )
        return
    for path, values in lists.items():
        for value in values:
            yield from rules.at_most_bytes(path, value, limits.USER_IDENTITY_BYTES_MAX)
            shown = ascii(rules.shortened(value))
            if path == "emails" and not _EMAIL.fullmatch(value):
                yield Problem(path, f"{shown} is not one e-mail address, like alice@example.com")
            elif not value or value != value.strip() or not value.isprintable():
                yield Problem(path, f"{shown} is empty, or has invisible characters")
