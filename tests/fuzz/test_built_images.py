"""The documents of a built image come from a task or a registry, and can contain anything."""

import json
from contextlib import suppress

from hypothesis import given
from hypothesis import strategies as st

from diegod.cellruntime.builds.oci_layouts import read_image
from diegod.cellruntime.builds.output_config import output_config
from diegod.cellruntime.images import image_config, manifest, umoci
from diegod.cellruntime.images.manifest import OCI_LAYER, Blob, InvalidImageError, digest_of
from diegod.models.definitions.built_images import BASE_LAYERS_ANNOTATION
from diegod.v1.definition_pb2 import ImageOutput
from tests.fuzz.damage import damaged

LAYER = Blob(digest_of(b""), 0, OCI_LAYER)
CONFIG = json.dumps(
    {"config": {"Env": ["A=b"]}, "rootfs": {"diff_ids": [LAYER.digest]}, "history": [{}]}
).encode()
_KEYS = st.sampled_from(["config", "Env", "rootfs", "diff_ids", "history"])
_VALUES = st.recursive(
    st.none() | st.integers() | st.text(max_size=3),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(_KEYS, inner),
    max_leaves=5,
)
CONFIGS = damaged([CONFIG]) | _VALUES.map(lambda each: json.dumps(each).encode())


@given(CONFIGS)
def test_a_base_config_is_extended_or_rejected(base):
    try:
        config = output_config(base, ImageOutput(environment_variables={"B": "x${A}"}), "new")
    except InvalidImageError:
        return
    assert image_config.diff_ids(config)[-1] == "new"
    assert image_config.read(config).environment["B"].startswith("x")


@given(config=CONFIGS, data=st.data())
def test_a_layout_is_read_or_rejected(tmp_path_factory, config, data):
    layout = tmp_path_factory.mktemp("layout")
    document = data.draw(damaged([manifest.write(config, [LAYER], {BASE_LAYERS_ANNOTATION: "9"})]))
    umoci.write_layout(layout, document)
    (layout / "blobs/sha256").mkdir()
    for each in (config, document):
        (layout / "blobs" / digest_of(each).replace(":", "/")).write_bytes(each)
    with suppress(InvalidImageError):
        found, read = read_image(layout)
        assert read == config
        assert found.base_layers <= len(found.layers)
