"""The flags that `lrp run` and `lrp update` share: those of every workload, and those of LRPs."""

from dataclasses import dataclass
from typing import Annotated

import typer

from diegod.cli.definition.autoscale_flags import AutoscaleFlags
from diegod.cli.definition.network_flags import AliasFlags
from diegod.cli.definition.workload_flags import WorkloadFlags
from diegod.cli.lrp.flags import CheckFlags, PortFlags
from diegod.cli.lrp.http_check_flags import HttpCheckFlags
from diegod.cli.lrp.lifecycle_flags import LifecycleFlags
from diegod.cli.lrp.policy import UpdatePolicyFlags
from diegod.cli.lrp.route_flags import RouteFlags
from diegod.cli.lrp.timeout_flags import TimeoutFlags
from diegod.cli.terminal.session import Session
from diegod.v1.definition_pb2 import LrpDefinition


@dataclass(frozen=True, kw_only=True)
class LrpFlags:
    """The options and groups, in the order of the help."""

    instances: Annotated[
        int | None,
        typer.Option(
            "-n",
            "--instances",
            "--replicas",
            metavar="N",
            min=0,
            help="Number of instances (replicas) to run (default: 1).",
        ),
    ] = None
    workload: WorkloadFlags
    aliases: AliasFlags
    ports: PortFlags
    routes: RouteFlags
    checks: CheckFlags
    http_checks: HttpCheckFlags
    timeouts: TimeoutFlags
    lifecycle: LifecycleFlags
    update_policy: UpdatePolicyFlags
    autoscale: AutoscaleFlags

    def apply(self, definition: LrpDefinition, session: Session) -> None:
        """Change only the fields whose flags were given."""
        if self.instances is not None:
            definition.instances = self.instances
        self.workload.apply(definition, session)
        self.aliases.apply(definition)
        self.ports.apply(definition)
        self.routes.apply(definition)  # after the ports: a route's default is the first one
        self.checks.apply(definition)
        self.http_checks.apply(definition)  # after the checks, which --check replaces
        self.timeouts.apply(definition)
        self.lifecycle.apply(definition)
        self.update_policy.apply(definition)
        self.autoscale.apply(definition)
