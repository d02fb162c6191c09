"""The BBS protects the keys of a database, and reports whether a backup has them."""

import pytest

from diegod.database_tools.layout import REPOSITORY_CIPHER_KEY as CIPHER
from diegod.database_tools.layout import REPOSITORY_DIRECTORY_KEY as DIRECTORY
from diegod.database_tools.layout import REPOSITORY_KEY
from diegod.engines.postgres import POSTGRES
from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.controllers.git.preview_removal import remove_owned
from diegod.v1.git_pb2 import GitBranch
from tests.unit.raftbbs.api.teams import BLOG, SHOP, two_teams
from tests.unit.raftbbs.bbs import C1

SECRET = {"domain": "shop", "name": "db_one"}
VOLUME = "db_one_shop"
VALUES = dict.fromkeys((POSTGRES.data_format, CIPHER, DIRECTORY, REPOSITORY_KEY), b"1")


async def create_database(teams):
    await teams.register()
    await teams.call(SHOP, "SecretService/Set", **SECRET, values=VALUES)
    await teams.call(SHOP, "VolumeService/Create", name=VOLUME, domain="shop", size_mb=1)
    await teams.bbs.done(C1, use_volume=c.UseVolume(name=VOLUME, work_domain="shop", folder_id="f"))


async def secret_names(teams):
    return [each.name for each in (await teams.call(SHOP, "SecretService/List")).secrets]


async def test_the_secret_is_removable_only_after_the_volume(tmp_path):
    async with two_teams(tmp_path / "m1") as teams:
        await create_database(teams)
        with pytest.raises(DomainError, match="diegod db rm one --delete-data -d shop") as raised:
            await teams.call(SHOP, "SecretService/Remove", **SECRET)
        assert raised.value.reason is Reason.RESOURCE_CONFLICT

        await teams.call(SHOP, "VolumeService/Remove", name=VOLUME)
        await teams.call(SHOP, "SecretService/Remove", **SECRET)
        assert await secret_names(teams) == []


async def test_the_database_of_a_preview_is_removed(tmp_path):
    async with two_teams(tmp_path / "m1") as teams:
        await create_database(teams)
        branch = GitBranch(name="fix", domain="shop", owned=["secret/db_one", f"volume/{VOLUME}"])
        await remove_owned(teams.bbs.handle, teams.handlers, SHOP, branch)
        assert await secret_names(teams) == []


async def test_only_the_keys_that_can_be_set_again_can_change(tmp_path):
    async def change(**fields):
        return await teams.call(SHOP, "SecretService/Set", **SECRET | fields)

    async with two_teams(tmp_path / "m1") as teams:
        await create_database(teams)
        for key in (POSTGRES.data_format, CIPHER, DIRECTORY):
            for fields in ({"values": {key: b"2"}}, {"removed_keys": [key]}):
                with pytest.raises(DomainError, match=key):
                    await change(**fields)
        assert (await change(values=VALUES)).unchanged

        await change(removed_keys=[REPOSITORY_KEY])  # --repository local, and then another one
        await change(values={REPOSITORY_KEY: b"2", DIRECTORY: b"2"})
        await change(name="other", values=VALUES)
        assert (await change(name="other", values={CIPHER: b"2"})).secret.changed_keys == [CIPHER]


async def test_a_key_is_copied_only_within_its_domain(tmp_path):
    copy = {"name": "db_two", "copied_from": "db_one", "copied_keys": [REPOSITORY_KEY]}
    async with two_teams(tmp_path / "m1") as teams:
        await create_database(teams)
        await teams.call(SHOP, "SecretService/Set", **SECRET, values={REPOSITORY_KEY: b"address"})
        await teams.call(SHOP, "SecretService/Set", domain="shop", **copy)
        with teams.bbs.handle.state() as state:
            assert state.secret("shop", "db_two").versions[-1].values == {
                REPOSITORY_KEY: b"address"
            }
        for caller, fields in (
            (BLOG, {"domain": "blog"}),
            (BLOG, {"domain": "shop"}),
            (BLOG, {"domain": "blog", "copied_from": "../shop/db_one"}),
            (SHOP, {"domain": "shop", "copied_keys": ["missing"]}),
        ):
            with pytest.raises(DomainError):
                await teams.call(caller, "SecretService/Set", **copy | fields)
