"""Reads Cloud Foundry's manifest.yml, and reports how each of its keys was converted. Pure."""

import re
import unicodedata
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace

from diegod.models import limits
from diegod.models.definitions.backend_choice import backend_name
from diegod.models.hints.invisible_characters import in_one_line
from diegod.models.validation import field_rules as rules
from diegod.specs.apps.bindings import BindingRequest
from diegod.specs.apps.manifest_keys import ManifestKeys
from diegod.specs.apps.manifest_processes import read_processes
from diegod.specs.apps.manifest_reading import TrackedVariables, part_of
from diegod.specs.apps.manifest_resources import read_resources
from diegod.specs.apps.manifest_routes import read_routes
from diegod.specs.apps.manifest_services import read_services
from diegod.specs.apps.manifest_settings import read_build, read_environment, read_schedules
from diegod.specs.apps.manifest_values import command, mappings
from diegod.specs.apps.manifest_volumes import read_volumes
from diegod.specs.compose.conversion_report import Conversion, ConversionReport
from diegod.specs.compose.files import values
from diegod.specs.compose.files.parts import (
    ComposeError,
    ComposeMap,
    ComposePlace,
    ComposeText,
    mapping,
)
from diegod.specs.compose.report_text import breaking_lines, report_lines
from diegod.specs.expansion import ExpansionBudget, ExpansionError
from diegod.specs.files import documents
from diegod.specs.nodes import DocumentError
from diegod.v1.app_pb2 import AppConfig

MANIFEST_NAMES = ("manifest.yml", "manifest.yaml")

_APPLICATIONS = re.compile(r"""^[ \t{]*["']?applications["']?[ \t]*:""", re.MULTILINE)
_LINE_CHARS_MAX = 500
#: A word in a buildpack's name or URL -> the builder that replaces it.
BUILDERS = {
    **{name: name for name in ("python", "node", "go", "java", "ruby", "php", "rust")},
    "nodejs": "node",
    "staticfile": "static",
    "gradle": "java",
    "maven": "java",
}
#: A word in a buildpack's name or URL -> what it runs. No builder replaces these.
_UNSUPPORTED = {"dotnet": ".NET", "hwc": ".NET", "elixir": "Elixir", "deno": "Deno", "r": "R"}
_UNSUPPORTED |= {"binary": "prebuilt executables", "nginx": "a custom nginx configuration"}
#: Key -> what to do instead.
_IGNORED = {
    "stack": "the builder selects the base image; use a Dockerfile for another system",
    "metadata": "apps have no labels or annotations: remove the key",
    "lifecycle": "the builder is detected from the source: remove the key",
    "features": "`diegod exec` needs no SSH, and secrets replace service bindings",
    "declared-services": "there is no service broker: remove the key",
    "cnb-credentials": "store registry passwords with `diegod registry login`",
}


@dataclass(frozen=True)
class ManifestApp:
    name: str  # empty if the manifest has none
    config: AppConfig  # only what the manifest specifies
    path: str = "."  # the source directory, relative to the manifest
    image: str = ""  # an image to run instead of a build
    random_route: bool = False
    buildpacks: tuple[str, ...] = ()  # the builder or the language of each one that is recognized
    services: tuple[BindingRequest, ...] = ()
    #: The values of the `((variables))` in this entry.
    variables: Mapping[str, str] = field(default_factory=dict, repr=False, compare=False)


@dataclass(frozen=True)
class CloudFoundryManifest:
    applications: tuple[ManifestApp, ...] = ()
    report: ConversionReport = field(default_factory=ConversionReport)
    is_cloud_foundry: bool = True  # False: it is another tool's file, and has no errors

    @property
    def errors(self) -> list[str]:
        """One line for each rejected key. If there are any, nothing may be deployed."""
        rejected = self.report.of(Conversion.REFUSED)
        return [in_one_line(str(each), _LINE_CHARS_MAX) for each in rejected]

    def report_lines(self) -> Iterator[str]:
        """Yield the report of the accepted keys, with the warnings last."""
        if count := len(self.report.of(Conversion.TAKEN)):
            yield f"{Conversion.TAKEN.value:<8}  {count} key{'' if count == 1 else 's'} unchanged"
        others = [c for c in self.report.conversions if c.conversion is not Conversion.TAKEN]
        for line in (*report_lines(others), *breaking_lines(others)):
            yield line[:10] + in_one_line(line[10:], _LINE_CHARS_MAX)


def _no_page(name: str) -> str:
    raise ValueError(f"cannot read {name}, because the manifest is not a file")


def read_manifest(
    text: str,
    file_name: str = MANIFEST_NAMES[0],
    variables: Mapping[str, str] | None = None,
    read_page: Callable[[str], str] = _no_page,
    *,
    only: str = "",
) -> CloudFoundryManifest:
    """Read decoded text. `variables` has the values for `((name))`. Never raises.

    If the manifest has several apps, `only` selects one. The others may then lack variables.
    """
    if not _APPLICATIONS.search(text):
        return CloudFoundryManifest(is_cloud_foundry=False)
    report, start = ConversionReport(), ComposePlace(file_name, 1)
    try:
        with suppress(ExpansionError), report.refusing(start, ""):
            node = next(documents(text), None)
            root = part_of(node, file_name) if node else None
            if not isinstance(root, ComposeMap) or not _has_applications(root):
                return CloudFoundryManifest(is_cloud_foundry=False)
            keys = ManifestKeys(root, "", report, variables or {}, ExpansionBudget(), read_page)
            return CloudFoundryManifest(tuple(_applications(keys, only)), report)
    except DocumentError as error:
        report.add(replace(start, line=error.line), "", Conversion.REFUSED, error.message)
    return CloudFoundryManifest((), report)


def _has_applications(root: ComposeMap) -> bool:
    return "applications" in root.members and "apiVersion" not in root.members


def _applications(top: ManifestKeys, only: str) -> Iterator[ManifestApp]:
    root = top.given
    if inherit := root.get("inherit"):
        why = "inherit is not supported: copy the keys of that file into this one"
        raise ComposeError(why, inherit.place)
    entries = mappings(root.members["applications"])
    if not 0 < len(entries) <= limits.MANIFEST_APPLICATIONS_MAX:
        why = f"applications must have 1 to {limits.MANIFEST_APPLICATIONS_MAX} entries"
        raise ComposeError(why, root.keys["applications"])
    names: set[str] = set()
    for number, entry in enumerate(entries):
        given = entry.get("name")
        label = given.text if isinstance(given, ComposeText) else number
        path = f"applications.{rules.shortened(str(label)).replace('.', '-')}"
        variables = TrackedVariables(top.variables or {})
        keys = ManifestKeys(
            _with_defaults(entry, root), path, top.report, variables, top.budget, top.read_page
        )
        if only and len(entries) > 1 and _name(replace(keys, report=ConversionReport())) != only:
            continue
        app = replace(_application(keys), variables=variables.used)
        if len(entries) > 1 and (given is None or (app.name and app.name in names)):
            top.report.add(entry.place, path, Conversion.REFUSED, "needs a unique name")
        names.add(app.name)
        yield app


def _with_defaults(entry: ComposeMap, root: ComposeMap) -> ComposeMap:
    """Apply the top-level keys as defaults. Mappings of variables and options are merged."""
    members = {k: v for k, v in root.members.items() if k not in ("applications", "version")}
    members |= entry.members
    for key in ("env", "references", "route-options"):
        shared, own = root.get(key), entry.get(key)
        if isinstance(shared, ComposeMap) and isinstance(own, ComposeMap):
            both = {**shared.members, **own.members}
            members[key] = ComposeMap(both, own.place, {**shared.keys, **own.keys})
    keys = {**root.keys, **entry.keys}
    return ComposeMap(members, entry.place, {name: keys[name] for name in members})


def _application(keys: ManifestKeys) -> ManifestApp:
    name = _name(keys)
    config = AppConfig(release_command=keys.read("release-command", command) or "")
    config.backend = keys.read("backend", values.text) or ""
    keys.validate(backend_name("backend", config.backend), {})
    read_environment(keys, config)
    config.volumes.extend(read_volumes(keys, config))
    config.processes.extend(read_processes(keys, config))
    read_resources(keys, name, config)
    read_routes(keys, name, config)
    read_schedules(keys, config)
    read_build(keys, config.build)
    keys.read("default-route", values.truth)
    buildpacks = _buildpacks(keys, has_command=bool(config.build.steps.command))
    if buildpacks and buildpacks[-1] in BUILDERS.values():
        config.build.buildpacks.extend(each for each in buildpacks if each in BUILDERS)
    app = ManifestApp(
        name,
        config,
        path=(keys.read("path", values.text) or ".").replace("\\", "/"),
        image=_image(keys),
        random_route=bool(keys.read("random-route", values.truth)),
        buildpacks=buildpacks,
        services=read_services(keys),
    )
    if app.random_route:
        why = "an app without routes gets its default host name, not a random one"
        keys.note("random-route", Conversion.CHANGED, why)
    if not app.image and app.path.lower().endswith(".zip"):
        why = "a zip archive cannot be pushed: unpack it, and specify the directory"
        keys.note("path", Conversion.REFUSED, why)
    for key, why in _IGNORED.items():
        keys.note(key, Conversion.LEFT_OUT, why)
    keys.finish()
    return app


def _name(keys: ManifestKeys) -> str:
    """Return the app's name as a DNS label. Cloud Foundry accepts any text."""
    given = keys.read("name", values.text) or ""
    letters = (c for c in unicodedata.normalize("NFKD", given) if not unicodedata.combining(c))
    name = re.sub(r"[^a-z0-9]+", "-", "".join(letters).lower()).strip("-")
    if given and not name:
        keys.note("name", Conversion.REFUSED, "must contain a letter or digit from a–z 0–9")
    elif name != given:
        why = f"the app is named {rules.shortened(name)}, because its name is also a host name"
        keys.note("name", Conversion.CHANGED, why)
    return name


def _buildpacks(keys: ManifestKeys, *, has_command: bool) -> tuple[str, ...]:
    """Return the builder or language of each recognized buildpack.

    The last buildpack starts the app. If it is unknown, the others have no effect.
    """
    key = "buildpacks" if keys.given.get("buildpacks") else "buildpack"
    if key == "buildpacks":
        keys.note("buildpack", Conversion.LEFT_OUT, "`buildpacks` replaces this key")
    names = [n for n in keys.read(key, values.texts) or () if n not in ("default", "null")]
    if not names:
        return ()
    known = BUILDERS | _UNSUPPORTED
    words = (re.split(r"[^a-z]+", name.lower()) for name in names)
    *others, builder = (next(filter(None, map(known.get, each)), "") for each in words)
    if builder not in BUILDERS.values():
        why = f"no builder replaces {rules.shortened(names[-1])}: add a Dockerfile"
        keys.note(key, Conversion.LEFT_OUT, why, breaking=True)
    elif set(others) - (BUILDERS.keys() if has_command else {"node"}):
        why = (
            f"only the {builder} builder runs. `build.command` can use the toolchains of the others"
        )
        keys.note(key, Conversion.CHANGED, why, breaking=True)
    else:
        keys.note(key, Conversion.CHANGED, f"the {builder} builder replaces the buildpack")
    return (*filter(None, others), builder) if builder else ()


def _image(keys: ManifestKeys) -> str:
    if (given := keys.read("docker", mapping)) is None:
        return ""
    docker = keys.inner(given, "docker")
    if given.get("image") is None:
        keys.note("docker", Conversion.REFUSED, "image is required")
    image = docker.read("image", values.text) or ""
    docker.note("username", Conversion.LEFT_OUT, "log in with `diegod registry login`")
    docker.finish()
    return image
