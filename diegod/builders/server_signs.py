"""Finds files that belong to a server. A static site would publish them as text. Pure."""

import re
from collections.abc import Iterator
from itertools import islice

from diegod.builders.app_source import app_source, readable_text
from diegod.contracts.builder import Source

_SERVER_FILE = re.compile(
    r"(?i).*\.(php\d?|phtml|aspx?|cshtml|jsp|cfm|cgi|[cf]sproj)"
    r"|(.*/)?(config\.ru|manage\.py|mix\.exs|WEB-INF/.*)"
)
_JAVASCRIPT = re.compile(
    r"""(require\(|from )\s?["'](npm:)?(express|fastify|koa|hono|elysia|restify|polka|socket\.io"""
    r"""|@hapi/hapi|@nestjs/core)["']|\b(Bun|Deno)\.serve\("""
    r"""|(\bhttp[s2]?|["'](node:)?http[s2]?["']\))\s{0,80}\.create(Secure)?Server\("""
    r"""|\{[\w\s,]{0,80}createServer[\w\s,]{0,80}\} (from |= require\()["'](node:)?http"""
)
_SERVER_CODE = {
    **dict.fromkeys(("js", "mjs", "cjs", "ts"), _JAVASCRIPT),
    "py": re.compile(
        r"(?m)^(from|import) (flask|django|fastapi|starlette|quart|bottle|tornado|streamlit)\b"
    ),
    "rb": re.compile(r"""require ["'](sinatra|roda|webrick)"""),
    "go": re.compile(r"ListenAndServe|gin-gonic/gin|labstack/echo|gofiber/fiber"),
    "rs": re.compile(r"\b(axum|actix_web|rocket|warp)::|TcpListener"),
    **dict.fromkeys(("java", "kt"), re.compile(r"@SpringBootApplication|embeddedServer\(")),
}
#: The files whose code is read: those at the top, and those with the usual names of entry points.
_ENTRY = re.compile(
    r"[^/]+|([^/]+/){1,3}(server|app|main|index|api|backend|[aw]sgi|application|web)\.\w+"
    r"|.*Application\.(java|kt)"
)
_FUNCTION_FILE = re.compile(r"(api|functions|netlify/functions)/[^/]+\.[cm]?[jt]s")
_FUNCTION = re.compile(
    r"exports\.handler|\(req(uest)?\b[^()]{0,80}, res|export [\w ]{0,20}\b(handler|POST|onRequest)"
)
#: Nothing in these directories is published.
_UNPUBLISHED = re.compile(r"(.*/)?(node_modules|\.(?!well-known)[^/]+)/.*")
_READS_MAX = 1000


def server_signs(source: Source) -> Iterator[str]:
    hidden = app_source(source).hidden
    paths = [x for x in source.paths() if x not in hidden and not _UNPUBLISHED.fullmatch(x)]
    paths.sort(key=lambda path: (path.count("/"), path))
    yield from filter(_SERVER_FILE.fullmatch, paths)
    code = (path for path in paths if path.rpartition(".")[2] in _SERVER_CODE)
    entries = (path for path in code if _ENTRY.fullmatch(path) or _FUNCTION_FILE.fullmatch(path))
    yield from (path for path in islice(entries, _READS_MAX) if is_server_code(source, path))


def is_server_code(source: Source, path: str) -> bool:
    pattern, text = _SERVER_CODE.get(path.rpartition(".")[2]), readable_text(source, path)
    if _FUNCTION_FILE.fullmatch(path) and _FUNCTION.search(text):
        return True
    return pattern is not None and pattern.search(text) is not None
