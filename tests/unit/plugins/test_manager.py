"""Plugins from real distributions are discovered and validated, and fail independently."""

import sys
import textwrap
from collections.abc import Callable, Iterator
from pathlib import Path
from types import ModuleType

import pytest

import diegod
from diegod.contracts.backend import BackendError, Owner
from diegod.plugins import CheckPlugin, Plugins, PluginState, hookimpl, load_plugins, manager

Install = Callable[..., Path]

OFFER = """
    from diegod.plugins import BackendPlugin, hookimpl

    @hookimpl
    def diegod_backends():
        yield BackendPlugin(name={name!r}, interface_version={version}, factory=print)
"""


@pytest.fixture
def install(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Install]:
    """A function that installs distributions into sys.path, as pip does. All others are hidden."""
    site = tmp_path / "site"
    site.mkdir()
    kept = [entry for entry in sys.path if not _has_plugins(Path(entry))]
    monkeypatch.setattr(sys, "path", [str(site), *kept])
    before = set(sys.modules)

    def put(module: str, source: str, version: str = "1.0", distribution: str = "") -> Path:
        name = distribution or module.replace("_", "-")
        info = site / f"{name.replace('-', '_')}-{version}.dist-info"
        info.mkdir()
        (info / "METADATA").write_text(f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n")
        (info / "entry_points.txt").write_text(f"[diegod]\n{module} = {module}\n")
        (site / f"{module}.py").write_text(textwrap.dedent(source))
        return site / f"{module}.py"

    yield put
    for name in set(sys.modules) - before:
        del sys.modules[name]


def _has_plugins(folder: Path) -> bool:
    return any(
        "[diegod]" in path.read_text() for path in folder.glob("*.dist-info/entry_points.txt")
    )


def told(plugins: Plugins) -> list[tuple[str, str, str, str]]:
    return [(e.kind, e.name, str(e.source), e.state.value) for e in plugins.entries]


def reason(plugins: Plugins) -> str:
    (entry,) = [entry for entry in plugins.entries if entry.reason]
    assert entry.record is None
    assert "\n" not in entry.reason
    return entry.reason


def test_a_plugin_is_discovered_with_its_metadata(install: Install) -> None:
    file = install("acme_backend", OFFER.format(name="acme", version=1), version="2.3")
    plugins = load_plugins([])
    (entry,) = plugins.entries
    assert (entry.kind, entry.name, entry.state) == ("backend", "acme", PluginState.READY)
    assert str(entry.source) == "acme-backend 2.3"
    assert entry.source.file == str(file)
    assert plugins.backends["acme"] is entry.record


def test_the_registry_is_empty_without_installed_plugins(install: Install) -> None:
    assert load_plugins([]).entries == ()


def test_loading_of_entry_points_can_be_disabled(install: Install) -> None:
    install("acme_backend", "raise SystemExit('must not be imported')")
    assert load_plugins([], load_entry_points=False).entries == ()


def test_plugin_order_does_not_depend_on_the_install_location(install: Install) -> None:
    for module in ("zebra", "acme", "middle"):
        install(module, OFFER.format(name=module, version=1))
    assert [entry.name for entry in load_plugins([]).entries] == ["acme", "middle", "zebra"]


@pytest.mark.parametrize(
    ("source", "said"),
    [
        ("import no_such_module_at_all", "import failed: ModuleNotFoundError"),
        ("raise SystemExit(3)", "import failed: SystemExit: 3"),
        ("def broken(:", "import failed: SyntaxError"),
        (
            """
            from diegod.plugins import hookimpl
            @hookimpl
            def diegod_backends():
                raise RuntimeError("two\\nlines")
            """,
            "hook failed: RuntimeError: two",
        ),
        (
            """
            from diegod.plugins import hookimpl
            @hookimpl
            def diegod_backends():
                return 7
            """,
            "hook failed: TypeError",
        ),
        (
            """
            from diegod.plugins import hookimpl
            @hookimpl
            def diegod_backend():
                return []
            """,
            "unknown hook 'diegod_backend'",
        ),
        (
            """
            from diegod.plugins import hookimpl
            @hookimpl
            def diegod_backends(cell):
                return []
            """,
            "PluginValidationError",
        ),
        (
            """
            from diegod.plugins import hookimpl
            @hookimpl
            def diegod_backends():
                return ["runc"]
            """,
            "a hook returned a str instead of a plugin record",
        ),
    ],
)
def test_a_broken_plugin_is_listed_and_does_not_affect_others(
    install: Install, source: str, said: str
) -> None:
    install("acme", source)
    install("zebra", OFFER.format(name="zebra", version=1))
    plugins = load_plugins([])
    assert told(plugins) == [
        ("plugin", "acme", "acme 1.0", "broken"),
        ("backend", "zebra", "zebra 1.0", "ready"),
    ]
    assert said in reason(plugins)
    assert list(plugins.backends) == ["zebra"]


@pytest.mark.parametrize(
    ("module", "source", "said"),
    [
        ("slow_import", "import time; time.sleep(5)", "import timed out after 0.5 s"),
        (
            "slow_hook",
            """
            import time
            from diegod.plugins import hookimpl
            @hookimpl
            def diegod_checks():
                time.sleep(5)
            """,
            "hook timed out after 0.5 s",
        ),
    ],
)
def test_a_hanging_plugin_does_not_block_others(
    install: Install, monkeypatch: pytest.MonkeyPatch, module: str, source: str, said: str
) -> None:
    monkeypatch.setattr(manager, "LOAD_S", 0.5)
    install(module, source)
    install("zebra", OFFER.format(name="zebra", version=1))
    plugins = load_plugins([])
    assert said in reason(plugins)
    assert list(plugins.backends) == ["zebra"]


@pytest.mark.parametrize("version", ["1", "'1.0'", "'1.1'"])
def test_a_plugin_may_require_a_supported_minor_interface_version(
    install: Install, version: str
) -> None:
    install("acme", OFFER.format(name="acme", version=version))
    assert list(load_plugins([]).backends) == ["acme"]


@pytest.mark.parametrize("version", [0, 2, "'1.99'"])
def test_an_unsupported_interface_version_is_rejected_with_the_plugin_name(
    install: Install, version: int
) -> None:
    install("acme", OFFER.format(name="acme", version=version))
    plugins = load_plugins([])
    assert dict(plugins.backends) == {}
    wanted = str(version).strip("'")
    assert f"requires plugin interface {wanted}, but this diegod provides 1." in reason(plugins)
    assert plugins.why_not("backend", "acme").startswith("backend acme (acme 1.0) is rejected: req")


def test_two_third_party_plugins_with_the_same_name_are_both_rejected(install: Install) -> None:
    install("acme_one", OFFER.format(name="fast", version=1), version="1.1")
    install("acme_two", OFFER.format(name="fast", version=1), version="2.2")
    plugins = load_plugins([])
    assert dict(plugins.backends) == {}
    for entry in plugins.entries:
        assert entry.state is PluginState.REFUSED
        assert "acme-one 1.1 and acme-two 2.2 both provide a backend named fast" in entry.reason


class BuiltIn:
    @hookimpl
    def diegod_checks(self) -> list[CheckPlugin]:
        return [CheckPlugin("tcp", 1, lambda check: pytest.fail("not made"))]


def test_a_built_in_plugin_wins_a_name_conflict(install: Install) -> None:
    source = """
        from diegod.plugins import CheckPlugin, hookimpl
        @hookimpl
        def diegod_checks():
            yield CheckPlugin(name="tcp", interface_version=1, factory=print)
    """
    install("acme", source)
    plugins = load_plugins([BuiltIn()])
    assert told(plugins) == [
        ("check", "tcp", f"diegod {diegod.__version__}", "ready"),
        ("check", "tcp", "acme 1.0", "refused"),
    ]
    assert f"diegod {diegod.__version__} and acme 1.0 both provide" in reason(plugins)
    assert plugins.checks["tcp"] is plugins.entries[0].record


def test_one_module_may_provide_several_kinds_of_plugin() -> None:
    module = ModuleType("everything")
    source = """
        from diegod.plugins import (
            BackendPlugin, CheckPlugin, FilterPlugin, StrategyPlugin, hookimpl,
        )
        @hookimpl
        def diegod_backends(): return [BackendPlugin("b", 1, print), BackendPlugin("c", 1, print)]
        @hookimpl
        def diegod_checks(): return [CheckPlugin("k", 1, print)]
        @hookimpl
        def diegod_strategies(): return [StrategyPlugin("s", 1, print)]
        @hookimpl
        def diegod_filters(): return [FilterPlugin("f", 1, print)]
    """
    exec(textwrap.dedent(source), module.__dict__)
    plugins = load_plugins([module], load_entry_points=False)
    assert list(plugins.backends) == ["b", "c"]
    assert (list(plugins.checks), list(plugins.strategies), list(plugins.filters)) == (
        ["k"],
        ["s"],
        ["f"],
    )


RENAMING = """
    from diegod.backends.sandbox import SandboxBackend
    from diegod.contracts.routes import RouteEmitter
    from diegod.plugins import BackendPlugin, RoutePlugin, hookimpl

    class Plain:
        def __init__(self, *arguments): ...

    class Emitter(Plain, RouteEmitter): ...

    class Acme({base}):
        {body}

    class Wrapper:
        def __init__(self, *arguments):
            self.inner = Acme(*arguments)

        def __getattr__(self, name):
            return getattr(self.inner, name)

    def create(*arguments):
        return Acme(*arguments)

    @hookimpl
    def diegod_{hook}():
        yield {record}("acme", 1, {factory})
"""
FORMER = [
    ("Plain", "async def guard(self, tell): ...", "guard to repair_host"),
    ("Plain", "async def lead_datagrams(self, ports): ...", "to set_udp_forwarding"),
    ("Plain", "async def lead_to_services(self, ports): ...", "to configure_service_routing"),
    ("SandboxBackend", "async def run_beside(self, *rest): ...", "run_beside to start_exec"),
    ("SandboxBackend", "run_beside = None", "run_beside to start_exec"),
    ("Emitter", "async def look(self): ...", "look to check"),
]


def load_acme(install, base, body, factory):
    hook, record = (
        ("route_emitters", "RoutePlugin") if base == "Emitter" else ("backends", "BackendPlugin")
    )
    install(
        "acme", RENAMING.format(base=base, body=body, hook=hook, record=record, factory=factory)
    )
    return load_plugins([])


def create_acme(plugins, directory):
    if "acme" in plugins.route_emitters:
        return plugins.route_emitters["acme"].factory(directory, {})
    return plugins.backends["acme"].factory(Owner("c", "cell-1"), directory, {})


@pytest.mark.parametrize(("base", "body", "fix"), FORMER)
def test_a_class_with_a_former_method_is_rejected_when_it_loads(install, base, body, fix):
    plugins = load_acme(install, base, body, "Acme")
    assert [each.state for each in plugins.entries] == [PluginState.REFUSED]
    assert fix in reason(plugins)


@pytest.mark.parametrize(
    ("base", "body", "fix", "factory"),
    [*((*each, "create") for each in FORMER), (*FORMER[0], "Wrapper")],
)
def test_a_factory_cannot_return_a_plugin_with_a_former_method(
    install, tmp_path, base, body, fix, factory
):
    plugins = load_acme(install, base, body, factory)
    with pytest.raises(ValueError if base == "Emitter" else BackendError, match=fix):
        create_acme(plugins, tmp_path)


@pytest.mark.parametrize("factory", ["Acme", "create", "Wrapper"])
@pytest.mark.parametrize(
    ("base", "body"),
    [
        ("SandboxBackend", "async def start_exec(self, *rest): ..."),
        ("SandboxBackend", "start_exec = run_beside = print"),
        ("Plain", "guard = 'an unrelated attribute'"),
        ("Plain", "def look(self): ..."),
        ("Emitter", "check = look = print"),
    ],
)
def test_a_plugin_with_the_current_methods_is_accepted(install, tmp_path, base, body, factory):
    created = create_acme(load_acme(install, base, body, factory), tmp_path)
    assert type(created).__name__ in ("Acme", "Wrapper")
