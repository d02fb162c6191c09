"""SettingService: validates, changes and lists cluster-wide settings."""

from collections.abc import Iterable

from diegod.internal.v1 import command_pb2 as c
from diegod.models.settings.keys import SettingKey, change_problems, declared_key, key_problems
from diegod.models.settings.table import setting_key
from diegod.models.validation.field_rules import shortened
from diegod.raftbbs.api.member_handle import MemberHandle, invalid
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.v1 import setting_pb2 as api
from diegod.v1.record_pb2 import Setting

_SERVICE = "diegod.v1.SettingService"
_CAUSE_CHARACTERS_MAX = 250


class SettingService:
    def __init__(self, handle: MemberHandle) -> None:
        self._handle = handle

    def handlers(self) -> Handlers:
        return {
            f"{_SERVICE}/Set": self.set,
            f"{_SERVICE}/List": self.list,
            f"{_SERVICE}/Unset": self.unset,
        }

    async def set(self, request: api.SetSettingRequest, caller: Principal) -> api.SetSettingReply:
        _prepare(request)
        change = c.SetSetting(
            key=request.key,
            domain=request.domain,
            cell_ids=request.cell_ids,
            values=request.values,
            replace=not _rules(request.key).is_list,
        )
        outcome = await self._handle.write(caller, request, c.Command(set_setting=change))
        keys = (setting_key(request.key, request.domain, each) for each in change.cell_ids or [""])
        with self._handle.state() as state:
            rows = [row for key in keys if (row := state.get(Setting, key)) is not None]
        return api.SetSettingReply(settings=rows, unchanged=outcome.unchanged)

    async def unset(
        self, request: api.UnsetSettingRequest, caller: Principal
    ) -> api.UnsetSettingReply:
        _prepare(request)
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
            return api.ListSettingsReply(settings=rows, revision=state.counters().revision)


def _rules(key: str) -> SettingKey:
    declared = declared_key(key)
    assert declared is not None, "the request has been validated"
    return declared


def _prepare(request: api.SetSettingRequest | api.UnsetSettingRequest) -> None:
    """Validate and normalize a request, and add the change to its cause for the audit log."""
    is_set = isinstance(request, api.SetSettingRequest)
    found = change_problems(
        request.key, request.domain, request.cell_ids, request.values, is_set=is_set
    )
    if problems := [*found]:
        raise invalid(problems)
    request.values[:] = sorted({*map(_rules(request.key).normalize, request.values)})
    request.cell_ids[:] = sorted({*request.cell_ids})
    cells = f" on {_joined(request.cell_ids)}" if request.cell_ids else ""
    change = f"{_joined(request.values) or 'all values'}{cells}"
    request.cause = f"{request.cause}: {change}" if request.cause else change


def _joined(words: Iterable[str]) -> str:
    return shortened(" ".join(words), _CAUSE_CHARACTERS_MAX)
