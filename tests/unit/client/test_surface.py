"""The help text and exports of the Python client package."""

import pydoc

import pytest

import diegod.client


def test_the_help_text_does_not_expose_environment_variables(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("TOKEN_OF_SOMEBODY", "s3cret")
    text = pydoc.render_doc(diegod.client) + pydoc.render_doc(diegod.client.Client)
    assert "from_context" in text
    assert "s3cret" not in text
    assert "environ(" not in text


def test_the_package_exports_the_errors_that_it_raises() -> None:
    """Callers can catch the errors without importing another package."""
    for name in ("DomainError", "NoResponseError", "ContextError", "SecurityError"):
        assert issubclass(getattr(diegod.client, name), Exception)
        assert name in diegod.client.__all__
    assert diegod.client.Reason.RESOURCE_NOT_FOUND
