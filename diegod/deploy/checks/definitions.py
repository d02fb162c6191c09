"""Validates a definition before it is sent."""

from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.validation import admission
from diegod.models.validation.admission import Definition


def admitted(definition: Definition) -> None:
    """Validate a definition. Raises DeployError."""
    if problems := admission.problems(definition):
        raise DeployError(
            Reason.INVALID_REQUEST, "nothing was stored", [str(each) for each in problems]
        )
