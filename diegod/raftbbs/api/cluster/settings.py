"""SettingService: validates, changes and lists cluster-wide settings."""

import json
from collections.abc import Callable, Iterable

from diegod.config.cluster_changes import change_problems, key_problems
from diegod.config.cluster_keys import HIDDEN, cluster_key, is_secret
from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import DomainError, Problem, Reason
from diegod.models.network.floating import parse_floating_address
from diegod.models.network.host_port import host_of
from diegod.models.settings.keys import DASHBOARD_HOST, DASHBOARD_KEYS, declared_key
from diegod.models.settings.table import setting_key
from diegod.models.validation.field_rules import shortened
from diegod.raftbbs.api.auth.redaction import hide_setting
from diegod.raftbbs.api.cluster.dashboard_settings import GetIngress, require_servable
from diegod.raftbbs.api.member_handle import MemberHandle, invalid
from diegod.raftbbs.store.state import StateView
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal, Role
from diegod.v1 import setting_pb2 as api
from diegod.v1.record_pb2 import NetworkNode, Setting
from diegod.v1.user_pb2 import User

_SERVICE = "diegod.v1.SettingService"
_CAUSE_CHARACTERS_MAX = 250

#: Validates a key and its JSON value with the rules of a plugin. Returns the problem, or "".
PluginValueCheck = Callable[[str, str], str]


class SettingService:
    def __init__(
        self,
        handle: MemberHandle,
        check: PluginValueCheck | None = None,
        get_ingress: GetIngress | None = None,
    ) -> None:
        self._check = check
        self._get_ingress = get_ingress
        self._handle = handle

    def handlers(self) -> Handlers:
        return {
            f"{_SERVICE}/Set": self.set,
            f"{_SERVICE}/List": self.list,
            f"{_SERVICE}/Unset": self.unset,
        }

    async def set(self, request: api.SetSettingRequest, caller: Principal) -> api.SetSettingReply:
        _prepare(request, caller)
        if self._check and (problem := self._check(request.key, request.values[0])):
            raise invalid([Problem("", problem)])
        if request.key == "router.floating_addresses":
            self._require_unused(json.loads(request.values[0]))
        if request.key == DASHBOARD_HOST:
            await require_servable(self._handle, self._get_ingress, caller, request.values[0])
        declared = declared_key(request.key)
        change = c.SetSetting(
            key=request.key,
            domain=request.domain,
            cell_ids=request.cell_ids,
            values=request.values,
            replace=not (declared and declared.is_list),
        )
        outcome = await self._handle.write(caller, request, c.Command(set_setting=change))
        keys = (setting_key(request.key, request.domain, each) for each in change.cell_ids or [""])
        with self._handle.state() as state:
            rows = [row for key in keys if (row := state.get(Setting, key)) is not None]
        return api.SetSettingReply(settings=map(hide_setting, rows), unchanged=outcome.unchanged)

    def _require_unused(self, addresses: Iterable[str]) -> None:
        """Reject a floating address that belongs to a machine.

        The routers would take the address away from the machine that has it.
        """
        members = self._handle.member.members.members
        owners = {host_of(each.address): each.member_id for each in members}
        with self._handle.state() as state:
            for node in state.scan(NetworkNode):
                if not node.HasField("removed_at"):
                    owners |= dict.fromkeys((node.host, *node.host_addresses), node.cell_id)
        for address in map(parse_floating_address, addresses):
            if owner := owners.get(address):
                why = f"{address} is an address of the machine {owner}: use an unused address"
                raise invalid([Problem("", why)])

    async def unset(
        self, request: api.UnsetSettingRequest, caller: Principal
    ) -> api.UnsetSettingReply:
        _prepare(request, caller)
        change = c.UnsetSetting(
            key=request.key, domain=request.domain, cell_ids=request.cell_ids, values=request.values
        )
        outcome = await self._handle.write(caller, request, c.Command(unset_setting=change))
        return api.UnsetSettingReply(revision=outcome.revision)

    async def list(
        self, request: api.ListSettingsRequest, caller: Principal
    ) -> api.ListSettingsReply:
        if request.key and (problems := [*key_problems(request.key)]):
            raise invalid(problems)
        await self._handle.read(request.stale)
        with self._handle.state() as state:
            rows = state.scan(Setting, f"{request.key}/" if request.key else "")
            if not (request.key and is_admin(state, caller)):
                rows = map(hide_setting, rows)
            return api.ListSettingsReply(settings=rows, revision=state.counters().revision)


def is_admin(state: StateView, caller: Principal) -> bool:
    if caller.role is not Role.USER:
        return False
    user = state.user(caller.id)
    return user.role == User.ADMIN if user else not state.has_users()


def _prepare(request: api.SetSettingRequest | api.UnsetSettingRequest, caller: Principal) -> None:
    """Validate and normalize a request, and add the change to its cause for the audit log."""
    if caller.credential_id and request.key in DASHBOARD_KEYS:  # it could choose its own provider
        raise DomainError(
            Reason.PERMISSION_DENIED,
            f"DIEGOD_CREDENTIALS and diegod login cannot be used to change {request.key}. Use a "
            "context with a user certificate",
        )
    is_set = isinstance(request, api.SetSettingRequest)
    found = change_problems(
        request.key, request.domain, request.cell_ids, request.values, is_set=is_set
    )
    if problems := [*found]:
        raise invalid(problems)
    if declared := declared_key(request.key):
        request.values[:] = sorted({*map(declared.normalize, request.values)})
    elif is_set and (file_key := cluster_key(request.key)):
        request.values[:] = [file_key.encode(request.values)]
    request.cell_ids[:] = sorted({*request.cell_ids})
    cells = f" on {_joined(request.cell_ids)}" if request.cell_ids else ""
    shown = HIDDEN if request.values and is_secret(request.key) else _joined(request.values)
    change = f"{shown or 'all values'}{cells}"
    request.cause = f"{request.cause}: {change}" if request.cause else change


def _joined(words: Iterable[str]) -> str:
    return shortened(" ".join(words), _CAUSE_CHARACTERS_MAX)
