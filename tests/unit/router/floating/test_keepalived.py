"""The configuration is valid for the keepalived of Debian 12 and of Debian 13."""

import re
from pathlib import Path

from diegod.router.floating.keepalived import Keepalived


def test_no_script_is_behind_a_symbolic_link(tmp_path):
    """keepalived 2.3 rejects /bin/sh where /bin is a link to /usr/bin."""
    Keepalived("192.0.2.9", tmp_path).configure("lo", tmp_path / "proxy")
    file = tmp_path / "keepalived.conf"
    directories = {Path(each).parent for each in re.findall(r'script "(\S+)', file.read_text())}
    assert directories == {Path("/bin").resolve()}
