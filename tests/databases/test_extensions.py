"""The extensions that the superuser creates, and their way through exports and imports."""

import pytest

from tests.databases.test_dumps import (
    DUMPS,
    error_of,
    export_and_import,
    replace_database,
    run_repair,
)
from tests.databases.test_images import use_base_with
from tests.push.database_packages import postgis_source

pytestmark = pytest.mark.timeout(1800)

DISTANCES = """
    create table g as select 1::float8 a, 2::float8 b;
    create index on g using gist (ll_to_earth(a, b))
"""
#: PostGIS's scripts call format(), and execute the database's search path.
PLANTED = """
    create function format(text, text) returns text language plpgsql
        as $$ begin raise 'called as %', current_user; end $$;
    select set_config('search_path', 'public;create/**/table/**/public.planted();--', false);
    alter database app set search_path from current
"""
PLACES = """
    select name, round(st_x(st_transform(spot, 910001))) from places;
    select count(*) from spatial_ref_sys where auth_name = 'ours' and srid = 910001
"""
PARCELS = """
    select topology.createtopology('land', 4326);
    create table parcels (id int);
    select topology.addtopogeometrycolumn('land', 'public', 'parcels', 'shape', 'LINE');
    insert into parcels
        values (1, topology.totopogeom('SRID=4326;LINESTRING(0 0, 3 4)'::geometry, 'land', 1))
"""


def test_an_export_with_a_superusers_extension_is_imported(db):
    def create_by_hand():
        db.cluster.run("exec", "shop", "--", "psql", "app", "-c", f"{earthdistance} cascade")

    earthdistance = "create extension if not exists earthdistance"
    db.run("create", "shop", "-m", "128", "--set", "work_mem=2MB")
    create_by_hand()
    db.sql("shop", DISTANCES)
    dump = db.run("export", "shop").stdout
    replace_database(db, "shop")
    create_by_hand()
    db.sql("shop", "create function earlier() returns int return 7")
    db.sql("shop", "alter database app set timezone = 'Asia/Tokyo'")
    db.run("import", "shop", "-", given=dump)
    assert db.sql("shop", "select a, earlier() from g; show timezone") == "1|7\nAsia/Tokyo"

    replace_database(db, "shop")
    error = error_of(db, "import", "shop", "-", given=dump)
    assert "diegod db update shop --extension earthdistance\n" in error
    db.sql("shop", "create type earth as ()")
    assert db.attempt("update", "shop", "--extension", "earthdistance").status
    db.sql("shop", "drop type earth")
    run_repair(db, error)
    db.sql("shop", f"{earthdistance}; create database other;\n\\c other\n{earthdistance}")
    assert db.attempt("shell", "shop", "--", "-c", "create extension pageinspect").status
    db.run("import", "shop", "-", given=dump)
    db.run("import", "shop", "-", "--as", "copy", given=dump)
    assert db.sql("copy", "select a from g; show work_mem") == "1\n2MB"

    db.sql("shop", "drop schema public cascade; create schema public; create type earth as ()")
    db.cluster.run("lrp", "restart", "shop")
    db.sql("shop", "drop schema public cascade")
    db.cluster.run("lrp", "restart", "shop")
    db.sql("shop", DISTANCES)


def test_a_postgis_schema_names_the_flag_and_is_then_imported(db, tmp_path, request):
    file = str(DUMPS / "places.sql")
    db.run("create", "maps", "-m", "256")
    error = error_of(db, "import", "maps", file)
    assert "diegod db update maps --extension postgis --extension postgis_topology\n" in error

    request.addfinalizer(lambda: db.cluster.run("config", "unset", "base-image.debian"))
    use_base_with(db.cluster, tmp_path, "/etc/apt/sources.list.d/postgis.list", postgis_source())
    db.sql("maps", PLANTED)
    run_repair(db, error)
    assert db.sql("maps", "select to_regclass('public.planted')") == ""
    db.sql("maps", "alter database app reset search_path; drop function public.format(text, text)")

    assert "postgis is in the schema public, not extensions" in db.run("import", "maps", file).err
    assert db.sql("maps", PLACES) == "extensions.geometry|111\n1"
    db.sql("maps", PARCELS)
    export_and_import(db, "maps")
    db.run("restore", "maps", "--as", "copy")
    for name in ("maps", "copy"):
        assert db.sql(name, PLACES) == "extensions.geometry|111\n1"
        assert db.sql(name, "select st_length(shape::geometry) from parcels") == "5"
        assert db.sql(name, "select topology.createtopology('sea')") == "2"
