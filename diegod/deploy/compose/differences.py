"""Reports how a project will differ from Docker, and rejects it if it must not be deployed."""

from collections.abc import Sequence

from diegod.deploy.caller import Caller
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.hints.printable import one_line
from diegod.specs.compose.conversion_report import Conversion, ConversionReport, FieldConversion
from diegod.specs.compose.report_text import applied_line, breaking_lines, report_lines


class DifferenceReporter:
    """Reports differences incrementally, because some are known only after a cluster query."""

    def __init__(
        self,
        caller: Caller,
        log: ConversionReport,
        *,
        strict: bool,
        only_breaking: bool = False,
        every_field: bool = False,
        alternatives: Sequence[str] = (),
    ) -> None:
        """`alternatives`: lines that follow the differences for which the project is rejected."""
        self._alternatives = alternatives
        self._only_breaking = only_breaking
        self._caller = caller
        self._log = log
        self._strict = strict
        self._every_field = every_field
        self._reported: set[FieldConversion] = set()

    def report(self) -> None:
        """Report the new entries. Raises DeployError if the project has errors, or is rejected."""
        new = [each for each in self._log.conversions if each not in self._reported]
        self._reported.update(new)
        errors = [str(each) for each in new if each.conversion is Conversion.REFUSED]
        breaking = list(breaking_lines(new))
        if self._strict and breaking and not errors:
            raise DeployError(
                Reason.INVALID_REQUEST,
                "nothing was stored, because the project would not behave as under Docker. "
                "Change the file, or add --no-strict to deploy it anyway",
                [*breaking, *self._alternatives],
            )
        harmless = () if self._only_breaking else report_lines(new, all_of_them=self._every_field)
        for line in breaking:
            self._caller.warn(one_line(line))
        if not (self._only_breaking or self._every_field) and (line := applied_line(new)):
            self._caller.step(line)
        for line in harmless:
            self._caller.note(one_line(line))
        if errors:
            raise DeployError(Reason.INVALID_REQUEST, "nothing was stored", errors)
