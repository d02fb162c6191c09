"""Clusters that the consecutive tests of one worker share, across files and directories.

A fixture of the session would keep its cluster until the end, and an idle cluster uses CPU time.
"""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack
from typing import TypeVar

import pytest

T = TypeVar("T")


class SharedClusters:
    """The clusters of one kind. They stop before the first file that does not request them."""

    def __init__(self) -> None:
        self._started: dict[str, object] = {}
        self._stack = ExitStack()

    def get(self, name: str, start: Callable[[], AbstractContextManager[T]]) -> T:
        if name not in self._started:
            self._started[name] = self._stack.enter_context(start())
        return self._started[name]

    def __bool__(self) -> bool:
        return bool(self._started)

    def close(self) -> None:
        self._started.clear()
        self._stack.close()


_CLUSTERS = {"dev_clusters": SharedClusters(), "push_clusters": SharedClusters()}


@pytest.fixture(scope="session")
def dev_clusters() -> Iterator[SharedClusters]:
    yield _CLUSTERS["dev_clusters"]
    _CLUSTERS["dev_clusters"].close()


@pytest.fixture(scope="session")
def push_clusters() -> Iterator[SharedClusters]:
    yield _CLUSTERS["push_clusters"]
    _CLUSTERS["push_clusters"].close()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item: pytest.Item, nextitem: pytest.Item | None) -> Iterator[None]:
    try:
        return (yield)
    finally:
        if nextitem is not None and nextitem.path != item.path:
            for fixture, clusters in _CLUSTERS.items():
                if clusters and not _is_requested(fixture, nextitem):
                    clusters.close()


def _is_requested(fixture: str, item: pytest.Item) -> bool:
    in_file = (each for each in item.session.items if each.path == item.path)
    return any(fixture in each.fixturenames for each in in_file)
