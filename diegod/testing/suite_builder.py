"""The conformance suite for builders. It checks detection and plans, and runs no build.

class TestGo(BuilderSuite):
    builder = GoBuilder()
    example = {"go.mod": "module hello\\ngo 1.25\\n"}
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress

from diegod.builders.plan_rules import plan_problems
from diegod.contracts.builder import Builder, BuildError, BuildPlan
from diegod.testing.capability_skips import declared
from diegod.testing.memory_source import MemorySource
from diegod.world.programs import run_program

_DAMAGE = (b"", b"\xff\xfe\x00", b"{", b"[]", b"null", b"= 'x\n$(\"`", b"[" * 5000)


class BuilderSuite:
    """The tests for a builder. A subclass sets `builder`, and `example` to a source it builds."""

    builder: Builder
    example: Mapping[str, str | bytes] = {}

    def test_an_unrelated_source_is_not_detected(self) -> None:
        assert self.builder.detect(MemorySource({})) is None
        assert self.builder.detect(MemorySource({"notes.unrelated": "text"})) is None

    def test_an_empty_source_gets_a_plan_or_a_build_error(self) -> None:
        """`--builder NAME` skips detection."""
        with suppress(BuildError):
            _check(self.builder.plan(MemorySource({})))

    def test_the_example_is_detected(self) -> None:
        detection = self.builder.detect(self._source())
        assert detection is not None
        assert detection.reason

    def test_the_plan_is_valid(self) -> None:
        _check(self.builder.plan(self._source()))

    def test_the_plan_depends_only_on_the_files(self) -> None:
        reordered = MemorySource(dict(reversed(list(self.example.items()))))
        assert self.builder.plan(self._source()) == self.builder.plan(reordered)

    def test_detection_of_damaged_files_does_not_raise(self) -> None:
        for source in self._damaged():
            detection = self.builder.detect(source)
            assert detection is None or detection.reason

    def test_damaged_files_get_a_plan_or_a_build_error(self) -> None:
        plans: list[BuildPlan] = []
        for source in self._damaged():
            with suppress(BuildError):
                if (plan := self.builder.plan(source)) not in plans:
                    plans.append(plan)
        for plan in plans:
            _check(plan)

    def _source(self) -> MemorySource:
        declared(bool(self.example), "planning a build (set `example`)")
        return MemorySource(self.example)

    def _damaged(self) -> Iterator[MemorySource]:
        """Yield the example with each of its files removed or replaced."""
        for path in self._source().paths():
            others = {name: content for name, content in self.example.items() if name != path}
            yield MemorySource(others)
            for content in _DAMAGE:
                yield MemorySource({**others, path: content})


def _check(plan: BuildPlan) -> None:
    assert list(plan_problems(plan)) == []
    for script in (plan.script, *plan.processes.values()):
        parsed = run_program(["/bin/sh", "-n"], 60.0, given=script)
        assert parsed.status == 0, parsed.error_text
