"""Finds configuration for a web server that the app will not run behind. Pure."""

import re
from collections.abc import Iterator

from diegod.builders.app_source import app_source, readable_text
from diegod.contracts.builder import BuildError, Source
from diegod.models.hints.invisible_characters import in_one_line

#: The files of nginx, Caddy and static hosts, and those for Cloud Foundry's Apache.
OTHER_SERVERS = (
    r"(.*/)?(nginx[\w.-]*\.conf(\.\w+)?|Caddyfile)|(\.bp-config/httpd|(.*/)?\.?nginx)/.*\.conf"
    r"|((public|static)/)?(static\.json|_headers|_redirects|staticwebapp\.config\.json)"
)
HTACCESS = r"(.*/)?\.htaccess"
_ACCESS_RULE = re.compile(
    r"(?im)(?:^|[{;,])[ \t]*\"?(deny|allow(?= [^\s;]+;| from)|auth_(?:basic|request)(?! off)"
    r"|internal(?=;)|limit_except|secure_link|ssl_verify_client|valid_referers|return 40[13]"
    r"|basic[_-]?auth|forward_auth|allowedRoles|AuthType|Require(?= (?!all granted)))\b"
)
#: The builders' servers also deny files whose names start with a dot.
_HIDDEN_FILES = re.compile(r"location +~\*? +\"?(?:\(\^\|/\)|/)\\\.[^{}]{0,80}\{[^{}]{0,200}\}")
#: Only a buildpack can use a template, so it is not a leftover of local development.
_TEMPLATE = re.compile(r"\{\{ ?port|<%= ?ENV")
_HANDLER = re.compile(r"\b(proxy_pass|content_by_lua)")
_DEPENDENCIES = re.compile(r"(.*/)?(node_modules|vendor)/.*")
_COMMENT = re.compile(r"(?m)^[ \t]*#.*")
_NOTES_MAX = 5


def has_access_rule(text: str) -> bool:
    return _ACCESS_RULE.search(_COMMENT.sub("", text)) is not None


def foreign_config_notes(source: Source, pattern: str, advice: str) -> Iterator[str]:
    """Report the files that match. Raises BuildError if one of them restricts access."""
    matching = filter(re.compile(pattern).fullmatch, source.paths())
    paths = sorted(path for path in matching if not _DEPENDENCIES.fullmatch(path))
    for path in (each for each in paths if each not in app_source(source).hidden):
        text = _COMMENT.sub("", readable_text(source, path))
        text = _HIDDEN_FILES.sub(lambda block: "\n" * block[0].count("\n"), text)
        if rule := _ACCESS_RULE.search(text):
            line = text.count("\n", 0, rule.start(1)) + 1
            raise BuildError(
                f"{in_one_line(path, 100)}:{line}: `{rule[1]}` restricts access, but this file is "
                f"not applied, so the files would be public. {advice}, and list the file in "
                ".cfignore. Or add a Dockerfile that uses it"
            )
        is_used = _TEMPLATE.search(text) or (
            path == "nginx.conf" and "Staticfile" in source.paths()
        )
        if is_used and (handler := _HANDLER.search(text)):
            raise BuildError(
                f"{in_one_line(path, 100)} passes requests to other code ({handler[0]}), but this "
                "file is not applied. Add a Dockerfile that uses it, or list it in .cfignore"
            )
    for path in paths[:_NOTES_MAX]:
        yield f"Not applied: {in_one_line(path, 100)}. {advice}."
