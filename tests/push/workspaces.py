"""The files of monorepos, in which apps/web needs a private package and apps/api does not."""

import json

SHARED = 'export const text: string = "first " + require("ms")("1m");\n'
_SERVER = """
const described = () => require("@acme/ui").text + " " + require("fs").readdirSync("data");
require("http").createServer((_, res) => res.end(described())).listen(process.env.PORT);
"""


def manifest(app, **keys):
    return json.dumps({"applications": [{"name": app, **keys}]})


def node_files(manager, app, **web):
    local = "workspace:*" if manager == "pnpm" else "*"
    packages = {
        "": {"private": True, "workspaces": ["apps/*", "packages/*"]},
        "apps/web/": {
            "name": "web",
            "scripts": {"start": "node server.js"},
            "dependencies": {"@acme/ui": local},
            **web,
        },
        "apps/api/": {"name": "api", "dependencies": {"express": "5"}},
        "packages/ui/": {
            "name": "@acme/ui",
            "private": True,
            "main": "dist/index.js",
            "scripts": {"build": "tsc --noCheck --outDir dist index.ts"},
            "dependencies": {"ms": "2"},
            "devDependencies": {"typescript": "5"},
        },
    }
    files = {f"{k}package.json": json.dumps(v | {"version": "1.0.0"}) for k, v in packages.items()}
    if manager == "pnpm":
        files["pnpm-workspace.yaml"] = "packages: [apps/*, packages/*]\n"
    return files | {
        ".gitignore": "node_modules\n",
        "apps/web/manifest.yml": manifest(app),
        "apps/web/server.js": _SERVER,
        "apps/web/data/.keep": "",
        "packages/ui/index.ts": SHARED,
    }


def uv_files(app):
    def project(name, rest):
        return f'[project]\nname = "{name}"\nversion = "1"\nrequires-python = ">=3.13"\n{rest}\n'

    web = 'dependencies = ["acme-core"]\n[project.optional-dependencies]\nini = ["iniconfig"]\n'
    backend = '[build-system]\nrequires = ["uv_build<1"]\nbuild-backend = "uv_build"'
    build = {"extras": ["ini"], "packages": "jq", "command": "echo 6 | jq '. * 7' >answer"}
    return {
        "pyproject.toml": '[tool.uv.workspace]\nmembers = ["apps/*", "libs/*"]\n',
        "apps/web/pyproject.toml": project(
            "web", f"{web}[tool.uv.sources]\nacme-core = {{workspace = true}}"
        ),
        "apps/web/manifest.yml": manifest(app, command="python -m http.server $PORT", build=build),
        "apps/api/pyproject.toml": project("api", 'dependencies = ["flask"]'),
        "libs/core/pyproject.toml": project("acme-core", f'dependencies = ["six"]\n{backend}'),
        "libs/core/src/acme_core/__init__.py": 'import six\nTEXT = "first"\n',
    }


def go_files(app):
    """Only go.work says where the module example.com/text is."""
    server = 'package main\nimport ("net/http"; "example.com/text")\n'
    server += 'func main() { http.ListenAndServe(":8080", http.HandlerFunc('
    server += "func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte(text.Text)) })) }\n"
    return {
        "go.work": "go 1.25.0\n\nuse (\n\t./apps/web\n\t./libs/text\n)\n",
        "apps/web/go.mod": "module example.com/web\n\ngo 1.25.0\n",
        "apps/web/main.go": server,
        "apps/web/manifest.yml": manifest(app),
        "libs/text/go.mod": "module example.com/text\n\ngo 1.25.0\n",
        "libs/text/text.go": 'package text\nconst Text = "first"\n',
    }
