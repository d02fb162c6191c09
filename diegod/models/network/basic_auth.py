"""Reads the users for HTTP basic authentication from the values of a secret.

Each value is an htpasswd file, a password or a password hash. For a password or a hash, the value's
key is the user name. Errors name keys and line numbers, and never contain a part of a value.
"""

import base64
import hashlib
import hmac
import re
from collections.abc import Iterator, Mapping

from diegod.internal.v1.ring_pb2 import RouteUser
from diegod.models import limits

_B64 = "[./A-Za-z0-9]"
_BCRYPT = re.compile(rf"\$2[aby]\$(?P<cost>0[4-9]|[12][0-9]|3[01])\${_B64}{{53}}")
_ROUNDS_AND_SALT = rf"(?:rounds=(?P<rounds>[1-9][0-9]{{3,8}})\$)?{_B64}{{1,16}}\$"
_SHA256_CRYPT = re.compile(rf"\$5\${_ROUNDS_AND_SALT}{_B64}{{43}}")
_SHA512_CRYPT = re.compile(rf"\$6\${_ROUNDS_AND_SALT}{_B64}{{86}}")
_MD5_CRYPT = re.compile(rf"\$1\${_B64}{{1,8}}\${_B64}{{22}}")
_SHA1 = re.compile(r"\{SHA\}([A-Za-z0-9+/]{27}=)")
_DEFAULT_ROUNDS = 5000
#: The start of a hash in any well-known format, also with the doubled $ of a Compose file.
_HASH = r"(?:\$\$?(?:apr1|2[abxy]|[1567y]|gy|argon2\w*|scrypt|pbkdf2[\w-]*)\$|\{(?:S?SHA|PLAIN)\})"
#: The keys of an htpasswd file in the secrets of Compose, ingress-nginx and Traefik.
_FILE_KEYS = ("value", "auth", "users")
_USER_NAME = re.compile(r"[^\x00-\x1f\x7f:]{1,255}")
_CREATE = "Create the entry with: htpasswd -nB USER"


class UnusableSecretError(Exception):
    """The secret has no valid user list. The message has the location, the cause and the fix."""


def users_in(values: Mapping[str, bytes], salt: str) -> list[RouteUser]:
    """Return the users, with hashes in place of plain passwords. Raises UnusableSecretError."""
    users: dict[str, RouteUser] = {}
    for key in sorted(values):
        for place, user in _users_of_key(key, values[key], salt):
            if user.name in users:
                raise UnusableSecretError(f"{place} repeats a user name. Remove one of the entries")
            users[user.name] = user
    if not users:
        raise UnusableSecretError(f"it has no users. {_CREATE}")
    # HAProxy computes each hash once whenever it loads its configuration.
    total_ms = sum(cost_ms(u.password_hash) for u in users.values() if u.scheme == RouteUser.CRYPT)
    if total_ms > limits.BASIC_AUTH_LOAD_MS_MAX:
        raise UnusableSecretError(
            f"its {len(users)} password hashes would delay each route change by about {total_ms} "
            f"ms, and at most {limits.BASIC_AUTH_LOAD_MS_MAX} ms are allowed. Remove users, or "
            "lower the cost: htpasswd -nB -C 5 USER"
        )
    return list(users.values())


def cost_ms(crypt_hash: str) -> int:
    """Estimate the CPU time that crypt(3) needs to check a password of the maximum length."""
    if found := _BCRYPT.fullmatch(crypt_hash):
        return 1 << (int(found["cost"]) - 4)
    return -(-_rounds(crypt_hash) // 800) or 1


def _rounds(crypt_hash: str) -> int:
    found = _SHA256_CRYPT.fullmatch(crypt_hash) or _SHA512_CRYPT.fullmatch(crypt_hash)
    return int(found["rounds"] or _DEFAULT_ROUNDS) if found else 0


def _users_of_key(key: str, value: bytes, salt: str) -> Iterator[tuple[str, RouteUser]]:
    place = f'key "{key}"'
    try:
        text = value.decode("utf-8-sig").rstrip("\r\n")
    except UnicodeDecodeError:
        raise UnusableSecretError(f"{place} is not UTF-8 text") from None
    if not _is_file(key, text):
        is_hash = re.match(_HASH, text)
        yield place, (_user_from_hash if is_hash else _user_from_password)(place, key, text, salt)
        return
    for number, line in enumerate(text.split("\n"), 1):
        if not line.strip() or line.lstrip().startswith("#"):
            continue
        place = f'line {number} of key "{key}"'
        name, colon, rest = line.strip().partition(":")
        if not colon or not _USER_NAME.fullmatch(name):
            raise UnusableSecretError(f"{place} is not of the form USER:HASH. {_CREATE}")
        # A comment may follow the hash, after another colon.
        yield place, _user_from_hash(place, name, rest.partition(":")[0], salt)


def _is_file(key: str, text: str) -> bool:
    if key.endswith("htpasswd") or (key in _FILE_KEYS and ":" in text):
        return True
    return "\n" in text or re.match(f"[^:]+:{_HASH}", text) is not None


def _user_from_password(place: str, name: str, password: str, salt: str) -> RouteUser:
    size, allowed = len(password.encode()), limits.BASIC_AUTH_PASSWORD_BYTES_MAX
    if not 0 < size <= allowed or "\0" in password:
        raise UnusableSecretError(f"{place} must be a password of 1 to {allowed} bytes of text")
    digest = hmac.new(salt.encode(), password.encode(), hashlib.sha256).hexdigest()
    return RouteUser(name=name, scheme=RouteUser.HMAC_SHA256, password_hash=digest)


def _user_from_hash(place: str, name: str, text: str, salt: str) -> RouteUser:
    if text.startswith("{PLAIN}"):
        return _user_from_password(place, name, text.removeprefix("{PLAIN}"), salt)
    if found := _SHA1.fullmatch(text):
        digest = base64.b64decode(found[1]).hex()
        return RouteUser(name=name, scheme=RouteUser.SHA1, password_hash=digest)
    if why := _crypt_problem(text):
        raise UnusableSecretError(f"{place} {why}. {_CREATE}")
    return RouteUser(name=name, scheme=RouteUser.CRYPT, password_hash=text)


def _crypt_problem(text: str) -> str:
    slow = "because slower hashes delay the requests of other routes"
    if found := _BCRYPT.fullmatch(text):
        cost, allowed = int(found["cost"]), limits.BASIC_AUTH_BCRYPT_COST_MAX
        return f"has bcrypt cost {cost}; the limit is {allowed}, {slow}" if cost > allowed else ""
    if rounds := _rounds(text):
        allowed = limits.BASIC_AUTH_SHA_ROUNDS_MAX
        return f"has {rounds} rounds; the limit is {allowed}, {slow}" if rounds > allowed else ""
    if text.startswith("$apr1$"):
        return "has an Apache MD5 hash (apr1, the default of htpasswd), which HAProxy cannot check"
    if text.startswith("$$"):
        return "has $$ in place of $, which is needed only inside a Compose file"
    if _MD5_CRYPT.fullmatch(text):
        return ""
    return "has no complete bcrypt, SHA-crypt, MD5-crypt or {SHA} hash"
