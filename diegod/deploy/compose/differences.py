"""Prints how a project will differ from Docker, and rejects it if it must not be deployed."""

from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.session import Output, Session
from diegod.models.hints.printable import one_line
from diegod.specs.compose.conversion_report import Conversion, ConversionReport, FieldConversion
from diegod.specs.compose.report_text import breaking_lines, report_lines


class DifferencePrinter:
    """Some differences are known only after a query of the cluster, so `report` can repeat."""

    def __init__(
        self, session: Session, log: ConversionReport, *, strict: bool, only_breaking: bool = False
    ) -> None:
        self._only_breaking = only_breaking
        self._session = session
        self._log = log
        self._strict = strict
        self._printed: set[FieldConversion] = set()

    def report(self) -> None:
        """Print the new entries. Raises CliError if the project has errors, or is rejected."""
        new = [each for each in self._log.conversions if each not in self._printed]
        self._printed.update(new)
        errors = [str(each) for each in new if each.conversion is Conversion.REFUSED]
        breaking = list(breaking_lines(new))
        if self._strict and breaking and not errors:
            raise CliError(
                "nothing was stored, because the project would not behave as under Docker. "
                "Change the file, or add --no-strict to deploy it anyway",
                USAGE,
                breaking,
            )
        is_wide = self._session.output is Output.WIDE
        harmless = () if self._only_breaking else report_lines(new, all_of_them=is_wide)
        for line in (*breaking, *harmless):
            self._session.say(one_line(line))
        if errors:
            raise CliError("nothing was stored", USAGE, errors)
