"""An action with its record and its values, and the form that a page shows for it. Pure."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from diegod.dashboard.actions.catalog import ACTIONS
from diegod.dashboard.actions.declaration import ActionInput, DashboardAction, list_items
from diegod.dashboard.commands import command_line, in_domain
from diegod.dashboard.rights import has_domain
from diegod.v1.user_pb2 import User


@dataclass(frozen=True)
class ActionRequest:
    key: str  # in `ACTIONS`
    name: str
    domain: str = ""  # empty for a record of the cluster itself
    #: In an offer, the value of an input is its initial one.
    values: Mapping[str, str] = field(default_factory=dict, repr=False)
    choices: Mapping[str, Mapping[str, str]] = field(default_factory=dict)  # by input
    #: In an offer, by `list` input: a field for each item. The page sends it as LABEL=VALUE.
    items: Mapping[str, Sequence[ActionInput]] = field(default_factory=dict)
    is_confirmed: bool = False  # see `ActionCall.confirm`
    effects: Sequence[str] = ()  # in an offer: sentences that the confirmation adds to the warning
    title: str = ""  # in an offer: it replaces that of the action

    @property
    def action(self) -> DashboardAction:
        return ACTIONS[self.key]

    def text(self, template: str) -> str:
        """Fill in the template. A secret, or an input without a value, appears in upper case."""
        inputs = self.action.inputs
        hidden = {
            k: k.upper() for k, v in inputs.items() if v.kind == "secret" or k not in self.values
        }
        return template.format_map(
            {**self.values, **hidden, "name": self.name, "domain": self.domain}
        )

    def command(self, own_domain: str, context: str | None) -> str:
        action, lines = self.action, []
        omitted = {
            k for k, v in action.inputs.items() if v.is_optional and self.values.get(k) == ""
        }
        domain = self.domain if action.has_domain_flag and self.domain != own_domain else ""
        for template in action.command.split("&&"):
            used = (x for x in template.split() if omitted.isdisjoint(re.findall(r"{(\w+)}", x)))
            words = tuple(word for each in used for word in self._words(each))
            lines.append(command_line(in_domain(words, domain), context))
        return " && ".join(lines)

    def _words(self, template: str) -> Iterator[str]:
        for name, each in self.action.inputs.items():
            if each.kind == "list" and f"{{{name}}}" in template:
                return (template.format_map({name: x}) for x in list_items(self.values[name]))
        return iter([self.text(template)])


@dataclass(frozen=True)
class OfferFilter:
    user: User
    own_domain: str  # the default domain of the user's commands
    context: str | None

    def forms(self, offers: Iterable[ActionRequest]) -> list[Mapping[str, Any]]:
        return [self._form(each) for each in offers if self._allows(each)]

    def _allows(self, offer: ActionRequest) -> bool:
        return self.user.role >= offer.action.role and has_domain(self.user, offer.domain)

    def _form(self, offer: ActionRequest) -> Mapping[str, Any]:
        action = offer.action
        flags = [k for k, v in action.inputs.items() if v.is_optional and v.kind != "moment"]
        known = {name: offer.values.get(name, "") for name in (*action.given, *flags)}
        without_inputs = replace(offer, values=known)
        return {
            "action": offer.key,
            "name": offer.name,
            "domain": offer.domain,
            "values": offer.values,
            "title": offer.title or offer.text(action.title),
            "warning": offer.text(action.warning) + "".join(f" {each}." for each in offer.effects),
            "answer": action.answer,
            "command": without_inputs.command(self.own_domain, self.context),
            "inputs": [
                asdict(each)
                | {"name": k, "choices": [*offer.choices.get(k, each.choices).items()]}
                | {"items": [*map(asdict, offer.items.get(k, ()))]}
                for k, each in action.inputs.items()
            ],
        }
