"""Spec files have every route option, and convert host names."""

import json

import pytest

from diegod.specs.definition_diff import differences
from diegod.specs.files import parse_spec
from diegod.specs.json_form import json_form, spec_form
from diegod.specs.yaml_nodes import dump
from diegod.v1.definition_pb2 import LrpDefinition
from tests.unit.models.network.optioned_route import every_option

HEAD = "kind: lrp\nprocess_guid: web\nrootfs: docker://nginx\nports: [{container_port: 8080}]\n"


def an_lrp() -> LrpDefinition:
    [document] = parse_spec("web.yaml", HEAD.encode()).documents
    document.definition.routes.http.append(every_option())
    return document.definition


@pytest.mark.parametrize("write", [dump, json.dumps])
def test_a_printed_spec_gives_the_same_route(write):
    read = parse_spec("web", write(spec_form(an_lrp())).encode())
    assert read.problems == []
    assert read.documents[0].definition == an_lrp()


def test_only_a_spec_shows_the_value_of_a_request_header():
    changes = [str(each) for each in differences(LrpDefinition(), an_lrp())]
    assert "routes.http[0].request_headers.X-Token: (none) → (hidden)" in changes
    assert "hush" not in str(changes) + str(json_form(an_lrp()))


def test_a_diff_does_not_print_a_complete_error_page():
    lrp = an_lrp()
    lrp.routes.http[0].error_pages[503] = "x" * 5000
    [change] = differences(an_lrp(), lrp)
    assert len(str(change)) < 200


def test_host_names_are_converted_and_errors_have_their_lines():
    routes = """routes:
      http:
        - {hostname: "https://Bücher.example/", redirect_to: faß.test.}
        - hostname: b.test
          timeout_ms: 30s
          error_pages: {teapot: x}
    """
    read = parse_spec("web.yaml", (HEAD + routes).encode())
    first = read.documents[0].definition.routes.http[0]
    assert (first.hostname, first.redirect_to) == ("xn--bcher-kva.example", "xn--fa-hia.test")
    assert read.problems == [
        'web.yaml:9 routes.http[1].timeout_ms: "30s" is not an integer: write 30000',
        'web.yaml:10 routes.http[1].error_pages.teapot: "teapot" is not an integer',
    ]
