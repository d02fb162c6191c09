"""Wraps the installed strategies and filters, and enforces their contracts.

If a third-party plugin raises, hangs or returns an invalid result, only the workloads that use the
plugin are affected, and the reason is reported. **A filter that fails rejects all cells.** A filter
says where a workload must not run (its data may not leave a zone, for example), and only the
filter's author knows whether that rule can be ignored. So the workload waits until the filter works
again. A filter is skipped only if it declares itself advisory, or if `ignored_filters` lists it in
the settings.

`core.auction` turns a plugin's failure into a placement error.
"""

from collections.abc import Callable, Collection, Hashable, Mapping
from typing import TypeVar

import numpy as np
import structlog

from diegod.contracts.strategy import (
    CellColumns,
    Floats,
    Mask,
    PlacementFilter,
    PlacementStrategy,
    Work,
)
from diegod.models.hints.invisible_characters import in_one_line
from diegod.plugins import FilterPlugin, Plugins, StrategyPlugin
from diegod.plugins.call_guard import HungError, PluginCallGuard
from diegod.world import Clock

#: Scoring many cells takes about a millisecond, and the brain must renew its lease every few
#: seconds.
PLUGIN_TIMEOUT_S = 1.0
#: A plugin that has hung is not called again for this long.
PAUSE_S = 60.0
_HANGS = f"the plugin did not return within {PLUGIN_TIMEOUT_S:g} s; retrying after {PAUSE_S:g} s"
_REASON_CHARS_MAX = 200

T = TypeVar("T")
log = structlog.get_logger("diegod.scheduler")


class PluginAnswerError(Exception):
    """A plugin's result violates its contract."""


def load_strategies(plugins: Plugins, clock: Clock) -> dict[str, PlacementStrategy]:
    ours = _built_in(plugins, "strategy")
    return {
        name: record.factory() if name in ours else GuardedStrategy(record, clock)
        for name, record in plugins.strategies.items()
    }


def load_filters(
    plugins: Plugins, clock: Clock, ignored: Collection[str] = ()
) -> dict[str, PlacementFilter]:
    """Return the filters, without those in `ignored`. Built-in filters cannot be ignored."""
    ours = _built_in(plugins, "filter")
    return {
        name: record.factory() if name in ours else guarded_filter(record, clock)
        for name, record in plugins.filters.items()
        if name in ours or name not in ignored
    }


def has_third_party(*loaded: Mapping[str, object]) -> bool:
    """Return whether any of these strategies and filters is not built in."""
    plugins = (each for some in loaded for each in some.values())
    return any(isinstance(each, GuardedStrategy | GuardedFilter) for each in plugins)


def guarded_filter(record: FilterPlugin, clock: Clock) -> "GuardedFilter":
    guarded = GuardedFilter(record, clock)
    return GuardedFixedFilter(record, clock) if guarded.has("fixed_for") else guarded


class _Guard:
    """Creates one plugin on first use, and calls it in a separate thread."""

    def __init__(self, make: Callable[[], object], clock: Clock) -> None:
        self._make = make
        self._clock = clock
        self._call_guard = PluginCallGuard(PLUGIN_TIMEOUT_S)
        self._plugin: object = None
        self._paused_until = 0.0

    def has(self, method: str) -> bool:
        """Return whether the plugin has this optional method, or False if creating it fails."""
        try:
            return self.call_plugin(lambda plugin: hasattr(plugin, method))
        except Exception:  # reported later, when a required method is called
            return False

    def call_plugin(self, question: Callable[[object], T]) -> T:
        """Call the function `question` with the plugin as its argument, under a timeout.

        A `BaseException` such as `SystemExit` is converted to `PluginAnswerError`.
        """
        if self._clock.monotonic() < self._paused_until:
            raise TimeoutError(_HANGS)
        try:
            return self._call_guard.call(lambda: question(self._instance()))
        except HungError:
            self._paused_until = self._clock.monotonic() + PAUSE_S
            raise TimeoutError(_HANGS) from None
        except Exception:
            raise
        except BaseException as fault:  # SystemExit, for example, must not stop the brain
            raise PluginAnswerError(f"the plugin raised {fault!r}") from fault

    def _instance(self) -> object:
        if self._plugin is None:
            self._plugin = self._make()
        return self._plugin


class GuardedStrategy:
    def __init__(self, record: StrategyPlugin, clock: Clock) -> None:
        self._guard = _Guard(record.factory, clock)

    def score(self, cells: CellColumns, work: Work) -> Floats:
        def scores(plugin: object) -> Floats:
            found: Floats = np.array(_method(plugin, "score")(cells, work), dtype=np.float64)
            return found

        return self._guard.call_plugin(scores)


class GuardedFilter:
    def __init__(self, record: FilterPlugin, clock: Clock) -> None:
        self._name = record.name
        self._is_advice = record.is_advice
        self._guard = _Guard(record.factory, clock)
        self._logged: set[str] = set()

    def has(self, method: str) -> bool:
        return self._guard.has(method)

    def admits(self, cells: CellColumns, work: Work) -> Mask:
        def admitted(plugin: object) -> Mask:
            return _mask(_method(plugin, "admits")(cells, work), len(cells))

        try:
            return self._guard.call_plugin(admitted)
        except Exception as error:
            if not self._is_advice:
                raise
            self._log_once(error)
            return np.ones(len(cells), dtype=np.bool_)

    def explain(self, cells: CellColumns, work: Work, refused: Mask) -> str:
        """Return why the plugin rejected the cells, or an error text if its `explain` fails."""

        def get_reason(plugin: object) -> str:
            reason = _method(plugin, "explain")(cells, work, refused)
            if not isinstance(reason, str) or not reason.strip():
                raise PluginAnswerError(
                    f"explain() returned {reason!r}, expected a non-empty string"
                )
            return in_one_line(reason, _REASON_CHARS_MAX)

        try:
            return self._guard.call_plugin(get_reason)
        except Exception as error:
            why = f"rejected by filter {self._name}, whose explain() failed: {error!r}"
            return in_one_line(why, _REASON_CHARS_MAX)

    def _log_once(self, error: Exception) -> None:
        kind = type(error).__name__
        if kind not in self._logged:
            self._logged.add(kind)
            log.error("placement.advisory_filter_failed", plugin=self._name, exc_info=error)


class GuardedFixedFilter(GuardedFilter):
    """Wraps a third-party filter that implements `fixed_for`, so that its results can be cached."""

    def fixed_for(self, work: Work) -> Hashable:
        def fields(plugin: object) -> Hashable:
            found = _method(plugin, "fixed_for")(work)
            hash(found)
            return found

        try:
            return self._guard.call_plugin(fields)
        except Exception:  # give each workload its own key; `admits` reports the error
            return work.kind, work.guid, work.index


def _mask(answer: object, count: int) -> Mask:
    found = np.asarray(answer)
    if found.shape != (count,) or (found.dtype != np.bool_ and count):
        raise PluginAnswerError(
            f"admits() returned {_shown(found)}, expected one boolean for each of {count} cells"
        )
    admitted: Mask = found.astype(np.bool_)  # a copy, because the plugin may modify its array later
    return admitted


def _shown(found: "np.typing.NDArray[np.generic]") -> str:
    return f"{found.dtype.name} of shape {found.shape}"


def _method(plugin: object, name: str) -> Callable[..., object]:
    if callable(found := getattr(plugin, name, None)):
        return found  # type: ignore[no-any-return]
    raise PluginAnswerError(f"{type(plugin).__name__} has no {name}() method")


def _built_in(plugins: Plugins, kind: str) -> frozenset[str]:
    return frozenset(
        each.name for each in plugins.entries if each.kind == kind and each.source.built_in
    )
