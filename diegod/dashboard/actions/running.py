"""Runs the actions of one viewer. An action continues if its browser disconnects."""

import asyncio
from collections.abc import Mapping
from datetime import datetime
from typing import Any

import structlog

from diegod.client import Client
from diegod.dashboard.actions.catalog import ACTIONS
from diegod.dashboard.actions.changes import has_effect
from diegod.dashboard.actions.declaration import ActionCall, ActionInput, UnconfirmedError
from diegod.dashboard.actions.error_texts import DialogErrors
from diegod.dashboard.actions.requests import ActionRequest
from diegod.dashboard.page_caller import PageCaller
from diegod.deploy.lookup.selected_domain import FlaggedDomain
from diegod.deploy.lookup.workloads import caller_domain
from diegod.models.deploy_errors import as_deploy_error
from diegod.models.errors import DomainError, Reason
from diegod.world import Clock

#: {command}, then any number of {text} and {output}, and finally
#: {result, error, details, opens, question}.
Progress = asyncio.Queue[Mapping[str, Any]]

_RUNNING_MAX = 20
#: The values of offers that are numbers.
_GIVEN = {each: ActionInput(each, "number") for each in ("release", "current", "version")}
_GIVEN["revision"] = ActionInput("revision", "number", digits_max=19)

_log = structlog.get_logger("dashboard")


def parse_action(body: Mapping[str, Any]) -> ActionRequest:
    """Parse and validate the body of an action request. Raises DomainError."""
    key, name, domain = (body.get(each, "") for each in ("action", "name", "domain"))
    values = body.get("values", {})
    if not isinstance(values, dict) or not all(
        map(_is_text, (key, name, domain, *values.values()))
    ):
        raise DomainError(
            Reason.INVALID_REQUEST, "the action, name, domain and values must be text"
        )
    if (action := ACTIONS.get(key)) is None:
        raise DomainError(Reason.INVALID_REQUEST, f"the actions are {', '.join(ACTIONS)}")
    if set(values) != (needed := {*action.inputs, *action.given}):
        raise DomainError(Reason.INVALID_REQUEST, f"{key} needs the values {sorted(needed)}")
    for each, value in values.items():
        if (given := action.inputs.get(each, _GIVEN.get(each))) and (why := _problem(given, value)):
            raise DomainError(Reason.INVALID_REQUEST, f'"{given.label}" {why}')
    return ActionRequest(key, name, domain, values, is_confirmed=body.get("is_confirmed") is True)


def _problem(field: ActionInput, value: str) -> str:
    """Return why a value is invalid, without the value."""
    if not value:
        return "" if field.is_optional or field.kind == "lines" else "must not be empty"
    if field.kind == "number" and not (value.isdecimal() and len(value) <= field.digits_max):
        return "must be a whole number, such as 2"
    if field.choices and value not in field.choices:
        return f"must be one of {sorted(field.choices)}"
    if field.kind == "moment" and not _is_moment(value):
        return "must be a time with its zone, such as 2026-12-24T08:00:00+01:00"
    return ""


def _is_moment(text: str) -> bool:
    try:
        moment = datetime.fromisoformat(text)
    except ValueError:
        return False
    return moment.tzinfo is not None and datetime.min.year < moment.year < datetime.max.year


def _is_text(value: object) -> bool:
    """Whether the value is a valid Unicode string.

    JSON can contain half of a surrogate pair, which protobuf rejects.
    """
    return isinstance(value, str) and value == value.encode(errors="replace").decode()


class RunningActions:
    def __init__(self, client: Client, clock: Clock, context: str | None) -> None:
        self._client, self._clock, self._context = client, clock, context
        self.tasks: set[asyncio.Task[None]] = set()

    def start(self, request: ActionRequest) -> Progress:
        """Start the action and return its progress queue. Raises DomainError."""
        if len(self.tasks) >= _RUNNING_MAX:
            message = f"you have {_RUNNING_MAX} actions in progress. Wait until one has finished"
            raise DomainError(Reason.RESOURCE_EXHAUSTED, message)
        progress: Progress = asyncio.Queue()
        progress.put_nowait(
            {"command": request.command(caller_domain(self._client), self._context)}
        )
        task = asyncio.create_task(self._run(request, progress))
        self.tasks.add(task)
        task.add_done_callback(self.tasks.discard)
        return progress

    async def _run(self, request: ActionRequest, progress: Progress) -> None:
        client = Client.over(self._client.connection, domain=FlaggedDomain(request.domain))
        caller = PageCaller(
            client,
            self._clock,
            lambda text: progress.put_nowait({"text": text}),
            lambda text: progress.put_nowait({"output": text}),
        )
        result: dict[str, Any] = {"result": "failed", "error": "the action was interrupted"}
        try:
            call = ActionCall(caller, client, request.name, request.values, request.is_confirmed)
            is_done = await has_effect(request.key, request.action.effect, call)
            opens = request.text(request.action.opens)
            result = {"result": "done" if is_done else "unchanged"}
            result |= {"opens": opens} if opens else {}
        except UnconfirmedError as question:
            result = {"result": "unconfirmed", "question": str(question)}
        except DomainError as error:
            failure = as_deploy_error(error)
            texts = DialogErrors(request.action, request.domain, self._context)
            result["error"] = texts.message(failure.message)
            result["details"] = [*map(texts.detail, failure.details)]
        except Exception:  # a defect must not leave the page waiting
            _log.exception("action.failed", action=request.key)
        finally:
            progress.put_nowait(result)
