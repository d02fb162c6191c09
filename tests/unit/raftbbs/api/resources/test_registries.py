"""RegistryService on a real member: which roles can see which parts of a login."""

from pathlib import Path

import pytest

from diegod.internal.v1.ring_pb2 import ReadLoginReply, ReadLoginRequest
from diegod.models.errors import Reason
from diegod.raftbbs.api.internal.old_nodes import OldNodes
from diegod.raftbbs.api.internal.ring import RingService
from diegod.raftbbs.api.resources.images import ImageNames
from diegod.raftbbs.api.resources.registries import RegistryService
from diegod.rpc.methods import METHODS
from diegod.v1 import registry_pb2 as api
from tests.unit.raftbbs.bbs import ANN, C1, Bbs, refused, running


def _service(bbs: Bbs) -> RegistryService:
    return RegistryService(bbs.handle, ImageNames(bbs.handle, bbs.dialer))


async def _login(bbs: Bbs, host: str, user: str = "ann") -> api.LoginReply:
    request = api.LoginRequest(host=host, user=user, password="hush")
    return await _service(bbs).login(request, ANN)


async def _read(bbs: Bbs, host: str) -> ReadLoginReply:
    return await RingService(bbs.handle, 10.0, OldNodes(bbs.member, float)).read_login(
        ReadLoginRequest(host=host), C1
    )


async def test_users_see_the_user_name_and_cells_see_the_password(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        made = (await _login(bbs, "ghcr.io")).login
        assert (made.host, made.user, made.by) == ("ghcr.io", "ann", "user/ann")
        listed = await _service(bbs).list(api.ListLoginsRequest(), ANN)
        assert list(listed.logins) == [made]
        assert await _read(bbs, "ghcr.io") == ReadLoginReply(user="ann", password="hush")
        assert await _read(bbs, "quay.io") == ReadLoginReply()
        await _login(bbs, "ghcr.io", "bob")
        assert (await _read(bbs, "ghcr.io")).user == "bob"


def test_only_cells_can_read_registry_credentials() -> None:
    assert METHODS["diegod.internal.v1.RingService/ReadLogin"].roles == {"cell"}


@pytest.mark.parametrize(
    "alias", ["docker.io", "index.docker.io", "index.docker.io/v1/", "Registry-1.Docker.io"]
)
async def test_all_docker_hub_aliases_share_one_login(alias: str, tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        assert (await _login(bbs, alias)).login.host == "docker.io"
        assert (await _read(bbs, "docker.io")).user == "ann"
        await _service(bbs).logout(api.LogoutRequest(host=alias), ANN)
        assert (await _read(bbs, "docker.io")).user == ""
        error = await refused(_service(bbs).logout(api.LogoutRequest(host=alias), ANN))
        assert error.reason is Reason.RESOURCE_NOT_FOUND


async def test_validation_reports_all_problems_without_the_password(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        request = api.LoginRequest(host="a b", user="a:b", password="hush\nhush")
        error = await refused(_service(bbs).login(request, ANN))
        assert [problem.path for problem in error.problems] == ["host", "user", "password"]
        assert "hush" not in str(error)
        error = await refused(_service(bbs).login(api.LoginRequest(), ANN))
        assert [problem.path for problem in error.problems] == ["host", "user", "password"]
