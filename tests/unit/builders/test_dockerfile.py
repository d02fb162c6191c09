"""The images that a Dockerfile uses, its build task, and the patterns of its secrets."""

import subprocess

import pytest

from diegod.builders.dockerfile.recipe import Recipe
from diegod.builders.dockerfile.secret_ids import secrets_by_id
from diegod.builders.dockerfile.task import buildah_rootfs, buildah_task
from diegod.builders.dockerfile.used_images import used_images
from diegod.builders.shell_scripts import read_script
from diegod.contracts.builder import BuildError
from diegod.models.settings.grants import BUILDER
from diegod.models.settings.needed_grants import grants_for_definition
from diegod.models.validation.mount_rules import volume_mounts
from diegod.v1.app_pb2 import BuildConfig
from diegod.v1.definition_pb2 import VolumeMount

DIGEST = f"sha256:{'a' * 64}"


def uses(text):
    return used_images("Dockerfile", text, {"GIVEN": "9"}, "arm64")


@pytest.mark.parametrize(
    ("text", "names"),
    [
        ("FROM scratch", ""),
        ("from --platform=$BUILDPLATFORM node as Node\r\nFROM node\r\n", "node"),
        ("FROM a\nFROM unused\nFROM b\nCOPY --from=0 / /\nCOPY --link --from=c:1 / /", "a b c:1"),
        ("FROM a\nRUN --mount=type=bind,from=b,target=/b tool --from=x", "a b"),
        ('ARG A="1" GIVEN=2\nARG B=$A.${GIVEN}\nFROM a:${B}${C:+-x}${D:--${A}}', "a:1.9-1"),
        ("FROM a${GIVEN}", "a"),
        ("ARG A=1\nFROM a AS s\nARG A=2\nFROM b:$A", "b:1"),
        ("ARG TARGETARCH\nFROM a AS s-amd64\nFROM b AS s-arm64\nFROM s-$TARGETARCH", "b"),
        ("FROM \\\n# comment\n\n a\nRUN echo \\ \nFROM b", "a"),
        ("# escape=`\nFROM `\n a\nWORKDIR c:\\\nCOPY --from=b / /", "a b"),
        (
            "FROM a\nRUN python <<-'A' <<B\nfrom os import x\n\tA\nFROM c\nB\nCOPY --from=b / /",
            "a b",
        ),
        ('FROM a\nRUN echo "x <<A y"\nCOPY --from=b / /', "a b"),
    ],
)
def test_the_images_of_the_needed_stages_are_found(text, names):
    assert [use.name for use in uses(text)] == names.split()


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("RUN true", "no FROM"),
        ("\nFROM", "Dockerfile:2: expected"),
        ("ARG V\nFROM a:$V", "Dockerfile:2: .* ARG values"),
        ("FROM oci:/etc", "Dockerfile:1: "),
        ("ARG A=a\n" + "ARG A=$A$A\n" * 80 + "FROM $A", "Dockerfile:82: "),
        ("FROM a\n" + "".join(f"COPY --from=i{n} / /\n" for n in range(100)), "more than 100"),
    ],
    ids=range(6),
)
def test_an_invalid_dockerfile_is_rejected_with_its_line(text, message):
    with pytest.raises(BuildError, match=message):
        uses(text)


def test_the_task_needs_only_the_builder_grant_and_hides_arguments_from_readers():
    task = buildah_task(
        Recipe("Dockerfile", ""),
        dict.fromkeys(uses("FROM a\nCOPY --from=docker.io/a:latest / /"), f"docker://a@{DIGEST}"),
        rootfs=buildah_rootfs({}),
        app="web",
        domain="shop",
        source_layer=DIGEST,
        build=BuildConfig(environment_variables={"PATH": "hidden-value"}),
    )
    assert grants_for_definition(task).grants == (BUILDER,)
    assert [*volume_mounts("mounts", task.volume_mounts)] == []
    assert sum(bool(mount.image) for mount in task.volume_mounts) == 1
    assert task.environment_variables.pop("BUILD_ARG_0") == "hidden-value"
    assert "hidden-value" not in str(task)


@pytest.mark.parametrize(
    "fields",
    [{"read_only": False}, {"subpath": "a"}, {"image": "docker://a"}, {"image": "oci:/srv/a"}],
)
def test_an_image_mount_is_read_only_and_names_a_digest(fields):
    mount = VolumeMount(path="/i", **{"image": f"docker://a@{DIGEST}", "read_only": True} | fields)
    assert [problem.path for problem in volume_mounts("m", [mount])] == ["m[0].image"]


@pytest.mark.parametrize(
    "secrets",
    [
        [{"path": "/all"}],
        [{"key": "k", "path": "/a,src=b"}],
        [{"key": "k", "path": "/run/A"}, {"key": "k", "environment_variable": "A"}],
    ],
)
def test_a_secret_without_a_usable_id_is_rejected(secrets):
    with pytest.raises(BuildError):
        secrets_by_id(BuildConfig(secrets=secrets))


@pytest.mark.parametrize(
    ("secret", "masked", "searched"),
    [
        ("", "", ""),
        ("short\n", "short", ""),
        ("h://u:pass*word@h", "h://u:pass*word@h pass*word", "pass*word h://u:pass*word@h"),
        (
            "[a]\r\n\nfund=false\n_authToken=12345678\n",
            "_authToken=12345678 fund=false 12345678",
            "12345678",
        ),
    ],
)
def test_a_secret_yields_patterns_for_masking_and_searching(tmp_path, secret, masked, searched):
    (tmp_path / "secret").write_text(secret)
    script = read_script("dockerfile/secret_patterns.sh")
    subprocess.run(["bash", "-c", script, "", "mask", "search", "secret"], cwd=tmp_path, check=True)
    assert (tmp_path / "mask").read_text().splitlines() == masked.split()
    assert (tmp_path / "search").read_text().splitlines() == searched.split()
