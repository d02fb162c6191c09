"""A Python without CAs, such as python.org's for macOS, uses those of certifi."""

import ssl

import pytest

from diegod.world.client_tls import verifying_context


@pytest.mark.parametrize("is_configured", [False, True])
def test_certifi_is_the_fallback_unless_the_user_selects_the_cas(
    monkeypatch, tmp_path, is_configured
):
    paths = ssl.get_default_verify_paths()._replace(cafile=None, capath=str(tmp_path))
    monkeypatch.setattr(ssl, "get_default_verify_paths", lambda: paths)
    monkeypatch.setattr(ssl.SSLContext, "set_default_verify_paths", lambda context: None)
    for name in ("SSL_CERT_FILE", "SSL_CERT_DIR"):
        monkeypatch.delenv(name, raising=False)
    if is_configured:
        monkeypatch.setenv("SSL_CERT_DIR", str(tmp_path))
    assert bool(verifying_context().get_ca_certs()) is not is_configured
