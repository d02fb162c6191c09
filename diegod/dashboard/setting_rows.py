"""Builds the rows of an app's settings, each with its actions, and without values. Pure."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from diegod.dashboard.actions import offers
from diegod.dashboard.actions.requests import ActionRequest, OfferFilter
from diegod.deploy.lookup.apps import processes, usable_release
from diegod.models.databases.names import PREFIX
from diegod.specs.apps.bindings import app_bindings, bound_database
from diegod.specs.apps.config import secret_target
from diegod.specs.apps.procfile import WEB
from diegod.v1.app_pb2 import GetAppReply

_Row = dict[str, Any]


@dataclass(frozen=True)
class SettingRows:
    found: GetAppReply
    offered: OfferFilter

    def form(self, databases: Collection[str], default_host: str) -> _Row:
        """`databases` has those of the app's domain. The app retains `default_host` in any case."""
        app, web = self.found.app, processes(self.found.lrps).get(WEB)
        bindings = app_bindings(usable_release(self.found).config, app.name)
        unbound = {each: each for each in databases if each not in bindings}
        bind = ActionRequest("app/bind", app.name, app.domain, choices={"database": unbound})
        hosts = dict.fromkeys(each.hostname for each in web.routes.http) if web else {}
        return {
            "variables": [*self._variables()],
            "variable_actions": self._forms("app/env", "app/secret"),
            "bindings": [
                {"name": k, "variables": v, "actions": self._forms("app/unbind", database=k)}
                for k, v in bindings.items()
            ],
            "binding_actions": self.offered.forms([bind] if unbound and self._can_release else []),
            "web": web.process_guid if web else "",
            "hosts": {
                each: self._forms("app/unroute", host=each)
                for each in hosts
                if each != default_host
            },
            "host_actions": self._forms("app/route") if web and app.current_release else [],
            "schedules": [
                {
                    "name": each.name,
                    "title": each.app_schedule.name,
                    "command": each.app_schedule.command,
                    "actions": self.offered.forms(offers.of_schedule(each)),
                }
                for each in self.found.schedules
            ],
        }

    @property
    def _can_release(self) -> bool:
        """Whether the app has an image, of which a change can make a release."""
        return bool(usable_release(self.found).image) and not self.found.app.removing

    def _forms(self, *keys: str, **values: str) -> Sequence[object]:
        app = self.found.app
        wanted = (ActionRequest(key, app.name, app.domain, values) for key in keys)
        return self.offered.forms(wanted if self._can_release else ())

    def _variables(self) -> Iterator[_Row]:
        """A build's own variables change only with a push, but its secrets' values at any time."""
        app, config = self.found.app, usable_release(self.found).config
        for is_build, scope in ((False, config), (True, config.build)):
            rows = []
            for name in scope.environment_variables:
                actions = () if is_build else self._forms("app/change", "app/unset", variable=name)
                rows.append({"name": name, "secret": "", "actions": actions})
            for each in (x for x in scope.secrets if not bound_database(x, app.name)):
                name, source = secret_target(each), f"{each.name}/{each.key}".removesuffix("/")
                values = {"variable": name, "key": each.key}
                change = ActionRequest("secret/set", each.name, app.domain, values)
                is_editable = each.key and not each.name.startswith(PREFIX)  # not a database's
                unset = () if is_build else self._forms("app/unset", variable=name)
                actions = [*self.offered.forms([change] if is_editable else []), *unset]
                rows.append({"name": name, "secret": source, "actions": actions})
            for row in sorted(rows, key=lambda row: str(row["name"])):
                yield {**row, "is_build": is_build}
