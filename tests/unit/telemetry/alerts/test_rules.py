"""Checks with promtool that each alert rule fires on its problem, and not on a healthy cluster."""

import json
import re
import shutil
import subprocess
from pathlib import Path
from typing import NamedTuple

import pytest

from diegod.telemetry import alerts
from tools.reference.metrics import metrics

pytestmark = pytest.mark.integration

DAY_MIN, HOUR_MIN = 1440, 60
Series = dict[str, str]


class Case(NamedTuple):
    """Per-minute series in promtool's notation: `0x90` is a 0 followed by ninety more."""

    trouble: Series
    well: Series
    after_min: int  # the alert must have fired by this time
    step_min: int = 1  # the sample interval, so that a week needs fewer samples


CASES = {
    "DiegodUnreachable": Case({'up{job="diegod"}': "0x9"}, {'up{job="node"}': "0x9"}, 4),
    "DiegodNotReady": Case({"diegod_ready": "0x9"}, {"diegod_ready": "0 0 1x9"}, 6),
    "DiegodRoleRestarts": Case(
        {"diegod_role_restarts_total": "0+1x20"}, {"diegod_role_restarts_total": "0 1x20"}, 15
    ),
    "DiegodNoLeader": Case(
        {f'diegod_bbs_leader{{instance="{each}"}}': "0x9" for each in "abc"},
        {'diegod_bbs_leader{instance="a"}': "0x9", 'diegod_bbs_leader{instance="b"}': "1x9"},
        2,
    ),
    "DiegodNoActiveBrain": Case({"diegod_brain_active": "0x9"}, {"diegod_brain_active": "1x9"}, 3),
    "DiegodFollowerBehind": Case(
        {'diegod_bbs_follower_lag_entries{member="b"}': "9000x9"},
        {'diegod_bbs_follower_lag_entries{member="b"}': "9000 10x9"},
        6,
    ),
    "DiegodSlowWrites": Case(
        {
            'diegod_bbs_write_duration_seconds_bucket{le="0.5"}': "0+90x30",
            'diegod_bbs_write_duration_seconds_bucket{le="1.0"}': "0+100x30",
            'diegod_bbs_write_duration_seconds_bucket{le="+Inf"}': "0+100x30",
        },
        {
            'diegod_bbs_write_duration_seconds_bucket{le="0.1"}': "0+100x30",
            'diegod_bbs_write_duration_seconds_bucket{le="+Inf"}': "0+100x30",
        },
        20,
    ),
    "DiegodHostFault": Case({"diegod_host_alarms": "1x9"}, {"diegod_host_alarms": "0x9"}, 2),
    "DiegodSiteFailing": Case(
        {'diegod_problems{alert="DiegodSiteFailing"}': "1x9"}, {"diegod_healthy": "1x9"}, 2
    ),
    "DiegodDatabaseAtRisk": Case(
        {'diegod_problems{alert="DiegodDatabaseAtRisk"}': "1x9"}, {"diegod_healthy": "1x9"}, 2
    ),
    "DiegodDatabaseFailedOver": Case(
        {"diegod_database_failovers": "1x9"}, {"diegod_database_failovers": "0x9"}, 2
    ),
    "DiegodCommitNotDeployed": Case(
        {"diegod_deployment_alarms": "1x9"}, {"diegod_deployment_alarms": "0x9"}, 2
    ),
    "DiegodVolumeAtRisk": Case(
        {"diegod_volumes_at_risk": "1x9"}, {"diegod_volumes_at_risk": "0 0 1 0"}, 2
    ),
    "DiegodBackupDamaged": Case(
        {"diegod_backup_damage_alarms": "1x9"}, {"diegod_backup_damage_alarms": "0x9"}, 2
    ),
    "DiegodBbsAlarm": Case({"diegod_bbs_alarms": "1x9"}, {"diegod_bbs_alarms": "0x9"}, 6),
    "DiegodBbsDiskFull": Case(
        {"diegod_bbs_free_disk_bytes": "1e9x9"}, {"diegod_bbs_free_disk_bytes": "9e9x9"}, 6
    ),
    "DiegodHttpsCertificateExpiring": Case(
        {"diegod_https_certificate_alarm_timestamp_seconds": "120x9"},
        {"diegod_https_certificate_alarm_timestamp_seconds": "120 900x9"},
        4,
    ),
    "DiegodBackupOld": Case(
        {
            "diegod_bbs_backup_timestamp_seconds": "60x99",
            "diegod_bbs_backup_interval_seconds": "600x99",
        },
        {
            "diegod_bbs_backup_timestamp_seconds": "0+60x99",
            "diegod_bbs_backup_interval_seconds": "600x99",
        },
        60,
    ),
    "DiegodNoBackups": Case(
        {'diegod_bbs_leader{job="a"}': "1x30"},
        {
            'diegod_bbs_leader{job="a"}': "1x30",
            'diegod_bbs_backup_interval_seconds{job="a"}': "9x30",
        },
        DAY_MIN + HOUR_MIN,
        HOUR_MIN,
    ),
    "DiegodVolumeBackupOld": Case(
        {'diegod_schedule_success_timestamp_seconds{schedule="backup-db"}': "0x200"},
        {'diegod_schedule_success_timestamp_seconds{schedule="reports"}': "0x200"},
        8 * DAY_MIN + 2 * HOUR_MIN,
        HOUR_MIN,
    ),
    "DiegodVolumeReplicaLag": Case(
        {
            'diegod_volume_replica_lag_seconds{volume="db",replica="b"}': "40x9",
            'diegod_volume_replica_lag_seconds{volume="db",replica="c"}': "3x9",
            'diegod_volume_max_loss_seconds{volume="db"}': "30x9",
        },
        {
            'diegod_volume_replica_lag_seconds{volume="db",replica="b"}': "40x9",
            'diegod_volume_max_loss_seconds{volume="db"}': "60x9",
        },
        2,
    ),
    "DiegodVolumeNearlyFull": Case(
        {'diegod_volume_used_bytes{index="0"}': "90x9", "diegod_volume_size_bytes": "100x9"},
        {'diegod_volume_used_bytes{index="0"}': "80x9", "diegod_volume_size_bytes": "100x9"},
        2,
    ),
    "DiegodVolumeTooFewCopies": Case(
        {"diegod_volume_missing_copies": "1x20"}, {"diegod_volume_missing_copies": "1x5 0x20"}, 16
    ),
    "DiegodVolumeFailoverWaiting": Case(
        {"diegod_volume_primary_missing": "1x9"}, {"diegod_volume_primary_missing": "0 0 1 0"}, 2
    ),
    "DiegodVolumeFailedOver": Case(
        {
            "diegod_volume_failover_timestamp_seconds": "3600x70",
            "diegod_volume_failover_complete_until_timestamp_seconds": "30x70",
        },
        {
            "diegod_volume_failover_timestamp_seconds": "60x70",
            "diegod_volume_failover_complete_until_timestamp_seconds": "30x70",
        },
        65,
    ),
    "DiegodCertificateEnds": Case(
        {'diegod_certificate_expiry_timestamp_seconds{certificate="cell/a"}': "600000x9"},
        {'diegod_certificate_expiry_timestamp_seconds{certificate="cell/a"}': "700000x9"},
        6,
    ),
    "DiegodCellMissing": Case(
        {"diegod_brain_missing_cells": "1x9", "diegod_brain_active": "1x9"},
        {"diegod_brain_missing_cells": "1x9", "diegod_brain_active": "0x9"},  # stale view
        2,
    ),
    "DiegodMassLoss": Case({"diegod_brain_mass_loss": "1x9"}, {"diegod_brain_mass_loss": "0x9"}, 1),
    "DiegodCellDiskFull": Case(
        {"diegod_cell_disk_free_bytes": "5x20", "diegod_cell_disk_size_bytes": "100x20"},
        {"diegod_cell_disk_free_bytes": "50x20", "diegod_cell_disk_size_bytes": "100x20"},
        11,
    ),
    "DiegodWorkWaits": Case(
        {"diegod_brain_waiting": "3x20", "diegod_brain_active": "1x20"},
        {"diegod_brain_waiting": "3x5 0 3x20", "diegod_brain_active": "1x20"},
        16,
    ),
    "DiegodWorkloadDown": Case(
        {'diegod_problems{alert="DiegodWorkloadDown"}': "1x9"},
        {'diegod_problems{kind="workload_down"}': "1x9"},  # of a preview
        1,
    ),
    "DiegodLrpShort": Case(
        {'diegod_lrp_missing_instances{lrp="web"}': "1x20"},
        {'diegod_lrp_missing_instances{lrp="web"}': "1x5 _x20"},
        16,
    ),
    "DiegodCrashLoop": Case(
        {'diegod_lrp_crash_looping_instances{lrp="web"}': "1x9"}, {"diegod_ready": "1x9"}, 2
    ),
    "DiegodScheduleFailed": Case(
        {'diegod_schedule_failed{schedule="s"}': "1x9"},
        {'diegod_schedule_failed{schedule="s"}': "0x9"},
        1,
    ),
    "DiegodScheduleHung": Case(
        {'diegod_schedule_hung{schedule="s"}': "1x9"},
        {'diegod_schedule_hung{schedule="s"}': "0x9"},
        1,
    ),
    "DiegodMemoryNearLimit": Case(
        {
            'container_memory_working_set_bytes{lrp="web"}': "99x20",
            'container_spec_memory_limit_bytes{lrp="web"}': "100x20",
        },
        {
            'container_memory_working_set_bytes{lrp="web"}': "99x20",
            'container_spec_memory_limit_bytes{lrp="web"}': "0x20",  # no limit
        },
        11,
    ),
}


@pytest.fixture
def promtool() -> str:
    found = shutil.which("promtool")
    if found is None:
        pytest.skip("needs promtool")
    return found


def checked(promtool: str, *arguments: object) -> None:
    done = subprocess.run(
        [promtool, *map(str, arguments)], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr


def _test(name: str, series: Series, case: Case, firing: int) -> dict[str, object]:
    expression = f'count(ALERTS{{alertname="{name}", alertstate="firing"}}) or vector(0)'
    return {
        "name": f"{name} {'fires' if firing else 'is quiet'}",
        "interval": f"{case.step_min}m",
        "input_series": [{"series": each, "values": values} for each, values in series.items()],
        "promql_expr_test": [
            {
                "expr": expression,
                "eval_time": f"{case.after_min}m",
                "exp_samples": [{"labels": "{}", "value": firing}],
            }
        ],
    }


@pytest.mark.parametrize("step_min", sorted({case.step_min for case in CASES.values()}))
def test_each_rule_fires_when_it_should(promtool: str, tmp_path: Path, step_min: int) -> None:
    (tmp_path / "rules.yaml").write_text(alerts.rules())
    tests = []
    for name, case in CASES.items():
        if case.step_min == step_min:
            tests += [_test(name, case.trouble, case, 1), _test(name, case.well, case, 0)]
    document = {
        "rule_files": ["rules.yaml"],
        "evaluation_interval": f"{step_min}m",
        "tests": tests,
    }
    (tmp_path / "tests.yaml").write_text(json.dumps(document))  # JSON is valid YAML
    checked(promtool, "test", "rules", tmp_path / "tests.yaml")


def test_each_rule_has_a_runbook_and_a_test() -> None:
    named = re.findall(r"- alert: (\w+)", alerts.rules())
    assert sorted(named) == sorted(alerts.names()) == sorted(CASES)
    shown = re.findall(r"runbook: diegod alerts show (\w+)", alerts.rules())
    assert shown == named


def expressions() -> list[str]:
    """Return the Grafana dashboard's queries, with values in place of its variables."""
    panels = json.loads(alerts.board())["panels"]
    found = [target["expr"] for panel in panels for target in panel.get("targets", ())]
    return [each.replace("$__rate_interval", "5m").replace("$job", "diegod") for each in found]


def test_the_grafana_queries_are_valid_promql(promtool: str, tmp_path: Path) -> None:
    rules = [
        {"record": f"panel:{number}", "expr": expression}
        for number, expression in enumerate(expressions())
    ]
    assert len(rules) > 20
    (tmp_path / "board.yaml").write_text(
        json.dumps({"groups": [{"name": "board", "rules": rules}]})
    )
    checked(promtool, "check", "rules", tmp_path / "board.yaml")


def test_rules_and_grafana_queries_use_only_existing_metrics() -> None:
    there = set(re.findall(r"`((?:diegod|container)_\w+)`", metrics()))
    asked = re.findall(r"\b(?:diegod|container)_\w+", alerts.rules() + "\n".join(expressions()))
    assert {re.sub(r"_seconds_(bucket|count)$", "_seconds", each) for each in asked} <= there
