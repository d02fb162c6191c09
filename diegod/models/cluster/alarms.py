"""Formats an alarm and its fix as text."""

from diegod.v1.cluster_pb2 import Alarm

#: A pending reboot is routine, so it appears in the status but causes no alert.
REBOOT_KIND = "reboot"
#: The `about` of this alert is "DOMAIN/NAME KIND".
DATABASE_ALERT = "DiegodDatabaseAtRisk"
#: The `about` of this alarm and its alert is "DOMAIN/NAME at TIME".
FAILED_OVER_KIND, FAILED_OVER_ALERT = "database_failed_over", "DiegodDatabaseFailedOver"
#: The `about` of this alarm and its alert is "DOMAIN/APP SUBJECT".
DEPLOYMENT_KIND, DEPLOYMENT_ALERT = "deployment", "DiegodCommitNotDeployed"


def fix_text(fix: str, command: str, node_id: str) -> str:
    """Format the advice on how to fix an alarm.

    The shell command comes last, so that users can copy it up to the end of the line.
    """
    if not command:
        return f"To fix: {fix}" if fix else ""
    run = f"run on {node_id}: {command}" if node_id else f"run: {command}"
    return f"To fix: {fix}. {run[0].upper()}{run[1:]}" if fix else f"To fix, {run}"


def alarm_text(alarm: Alarm) -> str:
    fix = fix_text(alarm.fix, alarm.command, alarm.node_id)
    return f"{alarm.what}. {fix}" if fix else alarm.what
