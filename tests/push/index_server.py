"""Serves the working directory as a PyPI, npm and apt index. It runs in a container.

The same packages are available below /private, to clients that send the token in $TOKEN_HEX as
their password or bearer token. /requests returns the number of other requests so far.
"""

import base64
import hashlib
import json
import os
import re
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import unquote

_REQUESTS: list[str] = []


def project_page(name: str) -> str:
    return "".join(
        f'<a href="../{file.name}#sha256={hashlib.sha256(file.read_bytes()).hexdigest()}">'
        f"{file.name}</a>\n"
        for file in Path("pypi").iterdir()
        if re.sub("[_.]", "-", file.name.partition("-")[0]).lower() == name
    )


def npm_metadata(name: str, registry: str) -> str:
    versions = {
        file.stem: json.loads(file.read_text()) for file in Path("npm", name).glob("*.json")
    }
    if not versions:
        return ""
    for manifest in versions.values():
        manifest["dist"]["tarball"] = f"{registry}/{manifest['dist']['tarball']}"
    latest = max(versions, key=lambda version: [*map(int, re.findall(r"\d+", version))])
    times = dict.fromkeys(versions, "2020-01-01T00:00:00.000Z")
    return json.dumps(
        {"name": name, "versions": versions, "dist-tags": {"latest": latest}, "time": times}
    )


class Handler(SimpleHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path == "/requests":
            return self._send(str(len(_REQUESTS)), "text/plain")
        _REQUESTS.append(self.path)
        prefix = "/private" if self.path.startswith("/private/") else ""
        if prefix and self._token().encode().hex() != os.environ["TOKEN_HEX"]:
            return self.send_error(401)
        self.path = self.path.removeprefix(prefix)
        kind, _, name = unquote(self.path).strip("/").partition("/")
        if kind == "pypi" and not name.endswith(".whl"):
            return self._send(project_page(name), "text/html")
        if kind == "npm" and not name.endswith(".tgz"):
            registry = f"http://{self.headers['Host']}{prefix}/npm"
            return self._send(npm_metadata(name, registry), "application/json")
        return super().do_GET()

    def _token(self) -> str:
        scheme, _, value = self.headers.get("Authorization", "").partition(" ")
        return base64.b64decode(value).decode().partition(":")[2] if scheme == "Basic" else value

    def _send(self, text: str, content_type: str) -> None:
        self.send_response(200 if text else 404)
        self.send_header("Content-Type", content_type)
        self.send_header("Content-Length", str(len(text.encode())))
        self.end_headers()
        self.wfile.write(text.encode())


if __name__ == "__main__":
    ThreadingHTTPServer.request_queue_size = 256
    ThreadingHTTPServer(("", 8080), Handler).serve_forever()
