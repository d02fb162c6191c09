"""Authenticates a person with an OpenID Connect provider. The only module that imports authlib.

It uses the authorization code flow with PKCE. Each call blocks, and reads the provider's current
metadata and keys, so nothing is cached that could be out of date.
"""

import ssl
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from hashlib import sha256
from typing import Any

from authlib.common.errors import AuthlibBaseError
from authlib.integrations.base_client import BaseApp, FrameworkIntegration, OAuth2Mixin, OpenIDMixin
from authlib.integrations.base_client.errors import MismatchingIssuerError
from authlib.integrations.requests_client import OAuth2Session
from joserfc.errors import JoseError
from requests import RequestException

from diegod.models import limits
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.printable import one_line

_TIMEOUT_S = 8.0
_CLOCK_SKEW_S = 60
_ENDPOINTS = ("authorization_endpoint", "token_endpoint", "jwks_uri")
_MESSAGE_CHARS_MAX = 400
_WRONG_ISSUER = (
    "the provider reports another issuer than {}. An admin must set dashboard.oidc.issuer to the "
    '"issuer" in its /.well-known/openid-configuration. For Entra ID, the URL must contain your '
    "tenant's ID, not common or a domain"
)
_NO_KEYS = (
    "it publishes no signing keys. An admin must select an RSA or EC signing key for this client "
    "at the provider"
)


@dataclass(frozen=True)
class OidcProvider:
    issuer: str
    client_id: str
    client_secret: str = field(repr=False)  # empty for a public client
    #: A provider lists the scopes of all its clients, and rejects those that this one may not use.
    needs_groups: bool = False


@dataclass(frozen=True)
class OidcIdentity:
    subject: str
    email: str  # in lower case; empty unless the provider has verified it
    groups: frozenset[str]
    unverified_email: str = ""

    @property
    def person(self) -> str:
        return self.email or self.subject


class _Application(OAuth2Mixin[Any], OpenIDMixin, BaseApp[Any]):
    client_cls = OAuth2Session


def authorization_url(provider: OidcProvider, redirect_uri: str, verifier: str, state: str) -> str:
    """Return the provider's sign-in URL. Raises DomainError."""
    with _open_client(provider) as app:
        # Some providers reject a scope that they do not list. Authentik has groups in `profile`.
        offered = app.server_metadata.get("scopes_supported") or ()
        wanted = ("profile", "groups") if provider.needs_groups else ("profile",)
        scopes = ["openid", "email", *(each for each in wanted if each in offered)]
        found = app.create_authorization_url(
            redirect_uri,
            scope=" ".join(scopes),
            state=state,
            nonce=_nonce(verifier),
            code_verifier=verifier,
        )
        return str(found["url"])


def verified_identity(
    provider: OidcProvider, redirect_uri: str, verifier: str, code: str
) -> OidcIdentity:
    """Exchange the code for an ID token, and verify that token. Raises DomainError."""
    with _open_client(provider) as app:
        if not app.fetch_jwk_set().get("keys"):
            raise ValueError(_NO_KEYS)
        tokens = app.fetch_access_token(redirect_uri, code=code, code_verifier=verifier)
        claims = app.parse_id_token(tokens, _nonce(verifier), leeway=_CLOCK_SKEW_S)
        if claims is None:
            raise ValueError("its response has no ID token")
        details: Mapping[str, Any] = {}
        is_complete = _has_email(claims) and ("groups" in claims or not provider.needs_groups)
        if "userinfo_endpoint" in app.server_metadata and not is_complete:
            # The expiry is omitted, because authlib tries to refresh a token of at most 60 s.
            token = {"access_token": tokens["access_token"], "token_type": "Bearer"}
            details = app.userinfo(token={**token, "userinfo": claims})
        return _identity(claims, details)


def _identity(claims: Mapping[str, Any], details: Mapping[str, Any]) -> OidcIdentity:
    """Build a person's identity from the ID token's `claims` and the userinfo reply, `details`.

    Some providers put only the subject in the ID token.
    """
    source = claims if _has_email(claims) else details or claims
    email, groups = _text(source.get("email")), claims.get("groups", details.get("groups"))
    is_verified = _verification(source) in (True, "true", "1") and email.isascii()
    listed = groups if isinstance(groups, list) else [groups]
    if not (subject := _text(claims["sub"])):
        raise ValueError("its ID token has no valid subject")
    return OidcIdentity(
        subject,
        email.lower() if is_verified else "",
        frozenset(filter(None, map(_text, listed))),
        "" if is_verified else email,
    )


def _verification(claims: Mapping[str, Any]) -> object:
    """Entra ID has no `email_verified`. It reports whether the address's domain is verified."""
    return claims.get("email_verified", claims.get("xms_edov"))


def _has_email(claims: Mapping[str, Any]) -> bool:
    return "email" in claims and _verification(claims) is not None


def _text(value: object) -> str:
    is_text = isinstance(value, str) and value.isprintable()
    return str(value) if is_text and len(str(value)) <= limits.USER_IDENTITY_BYTES_MAX else ""


def _nonce(verifier: str) -> str:
    return sha256(f"nonce {verifier}".encode()).hexdigest()


@contextmanager
def _open_client(provider: OidcProvider) -> Iterator[_Application]:
    app = _Application(
        FrameworkIntegration("diegod"),
        client_id=provider.client_id,
        client_secret=provider.client_secret or None,
        server_metadata_url=f"{provider.issuer.rstrip('/')}/.well-known/openid-configuration",
        client_kwargs={
            "code_challenge_method": "S256",
            "default_timeout": _TIMEOUT_S,
            "verify": ssl.get_default_verify_paths().cafile or True,  # the host's CAs
        },
    )
    try:
        _require_tls(provider, app.load_server_metadata())
        methods = app.server_metadata.get("token_endpoint_auth_methods_supported") or ()
        needs_post = "client_secret_post" in methods and "client_secret_basic" not in methods
        if provider.client_secret and needs_post:
            app.client_kwargs["token_endpoint_auth_method"] = "client_secret_post"  # noqa: S105
        yield app
    except MismatchingIssuerError:
        raise _failure(Reason.UNAUTHENTICATED, _WRONG_ISSUER.format(provider.issuer)) from None
    except RequestException as error:
        raise _failure(Reason.FAILED, f"a request to {provider.issuer} failed: {error}") from None
    except (AuthlibBaseError, JoseError, ValueError, TypeError, KeyError, AttributeError) as error:
        why = f"the sign-in with {provider.issuer} was rejected: {error}"
        raise _failure(Reason.UNAUTHENTICATED, why) from None


def _require_tls(provider: OidcProvider, metadata: Mapping[str, Any]) -> None:
    """Raise ValueError unless all endpoints use HTTPS. Only an issuer on loopback can use HTTP."""
    schemes = ("https://", provider.issuer.partition("//")[0] + "//")
    for name in (*_ENDPOINTS, *({"userinfo_endpoint"} & metadata.keys())):
        if not str(metadata.get(name)).startswith(schemes):
            raise ValueError(f"its {name} is not an HTTPS URL")


def _failure(reason: Reason, message: str) -> DomainError:
    return DomainError(reason, one_line(message[:_MESSAGE_CHARS_MAX]))
