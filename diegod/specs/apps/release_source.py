"""Records what a release's image was made from, so that it can be promoted. Pure."""

import re
from collections.abc import Mapping
from hashlib import sha256

from diegod.models import limits
from diegod.specs.apps.bindings import with_databases
from diegod.specs.apps.definitions import has_own_image
from diegod.v1.app_pb2 import BuildConfig, ManifestFile, Release

#: Front-end tools copy variables with these prefixes into the code that browsers download.
_BROWSER_PREFIXES = (
    *("VITE_", "NEXT_PUBLIC_", "NUXT_PUBLIC_", "NUXT_ENV_", "EXPO_PUBLIC_", "REACT_APP_"),
    *("VUE_APP_", "NG_APP_", "GATSBY_", "STORYBOOK_", "REDWOOD_ENV_"),
)
#: The builders read these variables to select a toolchain, or what it builds.
_TOOLCHAIN = re.compile(
    "GOVERSION|GOPACKAGENAME|GO_INSTALL_PACKAGE_SPEC|JBP_CONFIG_OPEN_JDK_JRE|BUNDLE_GEMFILE"
)


def record_source(
    release: Release, commands: Mapping[str, str], manifest: ManifestFile | None
) -> None:
    """Fill in `source` for a push. `commands` are those of the Procfile or the builder."""
    release.source.description = release.description
    release.source.commands.update(commands)
    release.source.build.CopyFrom(build_inputs(release))
    if manifest is not None and manifest.ByteSize() <= limits.RELEASE_BYTES_MAX // 2:
        release.source.manifest.CopyFrom(manifest)


def files_mark(domain: str, layer: str) -> str:
    """Identify a source by its layer in a domain. The digest itself would permit mounting it."""
    return f"{domain}/{sha256(layer.encode()).hexdigest()[:32]}"


def build_inputs(release: Release) -> BuildConfig:
    """Return the settings of this release that are known to shape a build's image.

    `app env` changes the variables without a build, so the image can have other ones.
    """
    if not release.builder:
        return BuildConfig()
    build = with_databases(release.config, release.app)
    variables = {} if has_own_image(release) else release.config.environment_variables
    shaping = {name: x for name, x in variables.items() if is_built_in(name, release.builder)}
    return BuildConfig(
        builder=build.builder,
        base_image=build.base_image,
        steps=build.steps,
        environment_variables={**shaping, **build.environment_variables},
        secrets=build.secrets,
    )


def is_built_in(variable: str, builder: str) -> bool:
    """Whether a build that gets this variable is known to put its value or effect in the image."""
    # SvelteKit and Astro use this prefix. In other languages, PUBLIC_URL is a runtime setting.
    is_public = variable.startswith("PUBLIC_") and builder in ("node", "static", "dockerfile")
    return (
        is_public or variable.startswith(_BROWSER_PREFIXES) or bool(_TOOLCHAIN.fullmatch(variable))
    )
