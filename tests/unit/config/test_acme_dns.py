"""The section `[router.acme.dns]` is checked when the settings are loaded."""

import pytest

from diegod.config.errors import ConfigError
from diegod.config.load import load_settings

BASE = '[cluster]\nname = "prod"\n[node]\nid = "r1"\n[router.acme]\nemail = "a@example.com"\n'


@pytest.mark.parametrize(
    ("lines", "key"),
    [
        ('wildcards = ["*.example.com"]', "provider"),
        ('provider = "exec"', "wildcards"),
        ('provider = "manual"\nwildcards = ["*.example.com"]', "provider"),
        ('provider = "--help"\nwildcards = ["*.example.com"]', "provider"),
        ('provider = "exec"\nwildcards = ["example.com"]', "wildcards"),
        ('provider = "exec"\nwildcards = ["*.com"]', "wildcards"),
    ],
)
def test_an_incomplete_or_invalid_section_is_rejected(tmp_path, lines, key):
    (tmp_path / "diegod.toml").write_text(f"{BASE}[router.acme.dns]\n{lines}\n")
    with pytest.raises(ConfigError, match=rf"acme\.dns\W+{key}"):
        load_settings(tmp_path / "diegod.toml", {})
