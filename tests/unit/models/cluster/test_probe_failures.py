"""The number of probes per round is limited, and every target is still probed."""

from diegod.models.cluster.probe_failures import FAILURES_TO_CONFIRM, ProbeFailures

CELLS = [f"c{number:03}" for number in range(100)]


def test_every_cell_is_probed_equally_often_when_all_cells_run_one_round():
    chosen = [c for own in CELLS for c in ProbeFailures().choose({*CELLS} - {own}, 2, own)]
    assert sorted(chosen) == sorted(CELLS * 2)


def test_number_of_probes_per_round_stays_limited_while_all_probes_fail():
    failures, seen = ProbeFailures(), set()
    for number in range(1, 26):
        chosen = failures.choose(CELLS, 4)
        assert len(chosen) <= 8
        seen.update(chosen)
        for each in chosen:
            failures.note(each, has_passed=False)
        assert failures.confirmed() == (CELLS[:4] if number >= FAILURES_TO_CONFIRM else [])
    assert seen == set(CELLS)
    failures.choose(CELLS[1:], 4)
    assert CELLS[0] not in failures.confirmed()
