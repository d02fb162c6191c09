"""One page lists the names of the base for OCI runtimes."""

import re

from diegod.backends import oci, oci_settings
from tests.repo.tree import ROOT


def test_the_page_lists_exactly_the_exported_names():
    page = (ROOT / "docs/reference/plugin-api.md").read_text()
    rows = re.findall(r"(?m)^\| (`.*?) \|", page.partition("## The base for OCI runtimes")[2])
    assert {*re.findall(r"`(\w+)`", " ".join(rows))} == {*oci.__all__, *oci_settings.__all__}
