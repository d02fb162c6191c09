"""Documents are applied after their dependencies, and cycles are rejected."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from diegod.specs.apply_order import CycleError, Document, in_apply_order, ref_of
from diegod.v1.definition_pb2 import (
    Dependency,
    DomainDefinition,
    LrpDefinition,
    TaskDefinition,
    TaskScheduleDefinition,
)


def lrp(name: str, *waits_for: Dependency) -> LrpDefinition:
    return LrpDefinition(process_guid=name, depends_on=waits_for)


def names(documents: list[Document]) -> list[str]:
    return [ref_of(each)[1] for each in documents]


def test_dependencies_come_first() -> None:
    web = lrp("web", Dependency(lrp="db"), Dependency(task="schema"))
    schema = TaskDefinition(task_guid="schema", depends_on=[Dependency(lrp="db")])
    nightly = TaskScheduleDefinition(name="nightly")
    nightly.task.depends_on.add(lrp="web")
    domain = DomainDefinition(domain="shop")
    given_in_any_order = [nightly, web, schema, lrp("db"), domain]
    assert names(in_apply_order(given_in_any_order)) == ["shop", "db", "schema", "web", "nightly"]


def test_documents_without_dependencies_stay_in_file_order() -> None:
    assert names(in_apply_order([lrp("b"), lrp("c"), lrp("a")])) == ["b", "c", "a"]


def test_a_dependency_outside_the_documents_is_ignored() -> None:
    assert names(in_apply_order([lrp("web", Dependency(lrp="elsewhere"))])) == ["web"]


def test_a_task_and_an_lrp_may_share_a_name() -> None:
    both = [lrp("x", Dependency(task="x")), TaskDefinition(task_guid="x")]
    assert [ref_of(each)[0] for each in in_apply_order(both)] == ["task", "lrp"]


def test_a_dependency_cycle_is_reported() -> None:
    with pytest.raises(CycleError) as raised:
        in_apply_order([lrp("a", Dependency(lrp="b")), lrp("b", Dependency(lrp="a")), lrp("c")])
    assert str(raised.value) == "depends_on forms a cycle: lrp a → lrp b → lrp a"


def test_a_self_dependency_is_a_cycle() -> None:
    with pytest.raises(CycleError):
        in_apply_order([lrp("a", Dependency(lrp="a"))])


def test_a_long_dependency_chain_does_not_overflow_the_stack() -> None:
    chain = [lrp(str(n), Dependency(lrp=str(n + 1))) for n in range(5000)]
    assert names(in_apply_order(chain)) == [str(n) for n in reversed(range(5000))]


@pytest.mark.integration
@given(st.lists(st.tuples(st.integers(0, 6), st.integers(0, 6)), max_size=12))
def test_every_graph_gives_an_order_or_a_cycle(edges: list[tuple[int, int]]) -> None:
    documents = [
        lrp(str(n), *(Dependency(lrp=str(to)) for at, to in edges if at == n)) for n in range(7)
    ]
    try:
        order = names(in_apply_order(documents))
    except CycleError as error:
        around = [name for _, name in error.refs]
        assert all(
            (int(a), int(b)) in edges for a, b in zip(around, [*around[1:], around[0]], strict=True)
        )
        return
    assert sorted(order) == [str(n) for n in range(7)]
    assert all(order.index(str(to)) < order.index(str(at)) for at, to in edges)


def test_two_domains_may_use_the_same_names() -> None:
    documents = [
        LrpDefinition(process_guid=name, domain=domain, depends_on=depends_on)
        for domain in ("blog", "shop")
        for name, depends_on in (("web", [{"lrp": "db"}]), ("db", []))
    ]
    order = [f"{each.domain}/{each.process_guid}" for each in in_apply_order(documents)]
    assert order == ["blog/db", "blog/web", "shop/db", "shop/web"]
