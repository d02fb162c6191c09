"""Detects whether the build of a JavaScript framework writes a server or a static site."""

import re

from diegod.builders.app_source import readable_text
from diegod.builders.node.package_json import Package
from diegod.contracts.builder import Source

_NITRO = "node .output/server/index.mjs"
#: Packages whose build output is a server, and the command that starts it.
_SERVERS = {
    "@sveltejs/adapter-node": "node build/index.js",
    "@astrojs/node": "node dist/server/entry.mjs",
    "@react-router/serve": "react-router-serve build/server/index.js",
    "@remix-run/serve": "remix-serve build/server/index.js",
    **dict.fromkeys(("nuxt", "nitro", "nitropack", "@tanstack/nitro-v2-vite-plugin"), _NITRO),
    "next": "next start",
}
#: Frameworks that render on a server, and what makes their build start with Node.js.
_ADAPTERS = {
    "@sveltejs/kit": "@sveltejs/adapter-node in svelte.config.js, or @sveltejs/adapter-static",
    "@tanstack/react-start": "the Vite plugin of the package nitro",
    "@tanstack/solid-start": "the Vite plugin of the package nitro",
    "@react-router/dev": "the package @react-router/serve, or `ssr: false`",
    "@remix-run/dev": "the package @remix-run/serve, or `ssr: false`",
    **dict.fromkeys(("@solidjs/start", "@analogjs/platform", "vike"), "its Node.js server"),
    **dict.fromkeys(("@builder.io/qwik-city", "@qwik.dev/router"), "its Node.js adapter"),
}
#: Each page that these write is a file, so an unknown path is not found.
MULTI_PAGE_GENERATORS = (
    *("astro", "@docusaurus/core", "gatsby", "@11ty/eleventy", "vitepress", "vuepress", "hexo"),
    *("hugo-extended", "hugo-bin"),
)
SITE_GENERATORS = (
    *MULTI_PAGE_GENERATORS,
    *("vite", "react-scripts", "@angular/cli", "@vue/cli-service", "parcel", "@rsbuild/core"),
    *("html-webpack-plugin", "ember-cli", "expo"),
)


def framework_server(source: Source, package: Package) -> str:
    """Return the command that starts the output of the build, or ""."""
    names = [name for name in _SERVERS if package.depends_on(name)]
    if _svelte_adapter(source, package) not in ("", "node"):
        return ""
    return _SERVERS[names[0]] if names else ""


def needed_adapter(source: Source, package: Package) -> str:
    """Return what a framework that renders on a server needs to run here, or ""."""
    if framework_server(source, package) or _svelte_adapter(source, package) == "static":
        return ""
    if _has_setting(source, "astro", r"""output: ?["'](server|hybrid)["']"""):
        return "astro renders on a server. Use @astrojs/node"
    name = next(filter(package.depends_on, _ADAPTERS), "")
    return name and f"{name} renders on a server. Use {_ADAPTERS[name]}"


def is_exported(source: Source, package: Package) -> bool:
    """Whether a framework that has a server is configured to write a static site."""
    if re.search(
        r"\bnux[ti] generate\b",
        package.build_command or package.scripts.get(package.build_script, ""),
    ):
        return True
    return (
        _has_setting(source, "next", r"""output: ?["']export["']""")
        or _has_setting(source, "react-router", "ssr: ?false")
        or (package.depends_on("@remix-run/dev") and _has_setting(source, "vite", "ssr: ?false"))
    )


def _svelte_adapter(source: Source, package: Package) -> str:
    """Return the SvelteKit adapter in use.

    Users often install another adapter without removing the default one.
    """
    imported = re.findall(r"""["']@sveltejs/adapter-(\w+)["']""", _config(source, "svelte"))
    installed = [
        name for name in ("node", "static") if package.depends_on(f"@sveltejs/adapter-{name}")
    ]
    return "".join((imported if len(imported) == 1 else installed)[:1])


def _has_setting(source: Source, tool: str, pattern: str) -> bool:
    return re.search(rf"\b{pattern}", _config(source, tool)) is not None


def _config(source: Source, tool: str) -> str:
    texts = (readable_text(source, f"{tool}.config.{suffix}") for suffix in ("js", "mjs", "ts"))
    return re.sub(r"(?m)(^|\s)//.*", "", "\n".join(texts))
