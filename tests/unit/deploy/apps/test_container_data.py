"""A new app gets volumes for the data that its settings name, or its first push stops."""

from pathlib import Path

import pytest

from diegod.deploy.apps.container_data import (
    mount_image_volumes,
    remove_automatic_volumes,
    with_data_volumes,
)
from diegod.deploy.apps.dry_run import plan_push
from diegod.deploy.apps.targets import PushTarget
from diegod.models.definitions.container_data import automatic_name, is_automatic_name
from diegod.models.deploy_errors import DeployError
from diegod.v1.app_pb2 import AppConfig
from tests.unit.builders.plans import package_json
from tests.unit.deploy.test_push_notes import (
    LARAVEL,
    RAILS,
    RAILS_DOCKERFILE,
    RAILS_POSTGRES,
    prepare,
)

BASE = "BASE_DIR = Path(__file__).resolve().parent.parent\n"
MEDIA = "MEDIA_ROOT = BASE_DIR / 'media'\n"
HEROKU = "DATABASES = {'default': dj_database_url.config(default='sqlite:///db.sqlite3')}\n"
SERVER = {"DB_CONNECTION": "pgsql"}
DISKS = "'default' => env('FILESYSTEM_DISK', 'local'), 'local' => ['root' => storage_path('app')]"
UPLOADS = LARAVEL | {"config/filesystems.php": DISKS, "app/Avatar.php": "$file->store('a');"}
ATTACHMENTS = RAILS_POSTGRES | {"db/schema.rb": "active_storage_blobs"}
PRISMA = package_json(dependencies={"prisma": "6"}) | {
    "server.js": "",
    "prisma/schema.prisma": 'provider = "sqlite"\nurl = env("DATABASE_URL")',
}


def django(settings: str, **modules: str) -> dict[str, str]:
    return {
        "manage.py": "DJANGO_SETTINGS_MODULE",
        "requirements.txt": "django",
        "a/wsgi.py": 'os.environ.setdefault("DJANGO_SETTINGS_MODULE", "a.settings")',
        "a/settings.py": BASE + settings,
        **{f"a/{name}.py": text for name, text in modules.items()},
    }


def sqlite(name: str) -> str:
    return (
        f"DATABASES = {{'default': {{'ENGINE': 'django.db.backends.sqlite3', 'NAME': {name}}}}}\n"
    )


@pytest.fixture(autouse=True)
def _source_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def first_push(files, *, is_preview=False, **variables):
    return with_data_volumes(prepare(files, **variables), "shop", "d", is_preview=is_preview)


def test_an_app_that_expires_leaves_no_volume_behind():
    expiring = with_data_volumes(prepare(RAILS), "pr-1", "d", expires=True)
    assert (expiring.config.volumes, expiring.gets_volumes) == ([], False)
    assert first_push(RAILS).gets_volumes


def mounted(files, **variables) -> list[str]:
    return [each.path for each in first_push(files, **variables).config.volumes]


@pytest.mark.parametrize(
    ("files", "variables", "paths"),
    [
        (RAILS, {}, ["/app/storage"]),
        (RAILS | RAILS_DOCKERFILE, {}, ["/rails/storage"]),
        (RAILS, {"DATABASE_URL": "sqlite3:///data/a.db"}, ["/app/storage", "/data"]),
        (
            ATTACHMENTS
            | {"config/storage.yml": 'local:\n  root: <%= Rails.root.join("storage") %>'},
            {},
            ["/app/storage"],
        ),
        (UPLOADS, SERVER, ["/app/storage/app"]),
        (LARAVEL, {"DB_DATABASE": "/data/a.sqlite"}, ["/data"]),
        (PRISMA, {"DATABASE_URL": "file:/data/a.db"}, ["/data"]),
        (django(MEDIA) | {"media/logo.png": ""}, {}, ["/app/media"]),
        (django(sqlite("BASE_DIR / 'data' / 'a.db'")), {}, ["/app/data"]),
        (django(HEROKU), {"DATABASE_URL": "sqlite:////data/a.db"}, ["/data"]),
        (django(HEROKU), {"DATABASE_URL": "postgres://db/a"}, []),
        (django(sqlite("':memory:'")), {}, []),
        (django(sqlite("'/data/a.db'") + "MEDIA_ROOT = '/data/media'"), {}, ["/data"]),
        (django("MEDIA_ROOT = os.getenv('FILES', f'{BASE_DIR}/m')"), {}, ["/app/m"]),
        (django("MEDIA_ROOT = os.getenv('FILES', f'{BASE_DIR}/m')"), {"FILES": "/f"}, ["/f"]),
        (django("from .base import *", base=BASE + MEDIA), {}, ["/app/media"]),
        (
            django(MEDIA, live="from .settings import *\nMEDIA_ROOT = '/srv/files'"),
            {"DJANGO_SETTINGS_MODULE": "a.live"},
            ["/srv/files"],
        ),
        (django(f"if 'URL' in os.environ:\n  A = 1\nelse:\n  {HEROKU}"), {"URL": "a"}, []),
        ({"Dockerfile": "FROM a\nCOPY . /a\nVOLUME /tmp /a /a/db /a/node_modules"}, {}, ["/a/db"]),
    ],
)
def test_named_data_gets_a_volume(files, variables, paths):
    assert mounted(files, **variables) == paths
    assert not [x for x in first_push({}, **variables).notes if "is lost" in x and "Guess" not in x]
    assert mounted({}, **variables, DISCARD_CONTAINER_DATA="1") == []


@pytest.mark.parametrize(
    ("files", "variables"),
    [
        (UPLOADS | {"config/filesystems.php": DISKS.replace("storage_path", "base_path")}, SERVER),
        (UPLOADS | {"app/Avatar.php": ""}, SERVER),
        (UPLOADS, SERVER | {"LARAVEL_STORAGE_PATH": "/srv"}),
        (ATTACHMENTS | {"config/storage.yml": "local:\n  root: /srv"}, {}),
        (django(MEDIA, live="MEDIA_ROOT = chosen()"), {"DJANGO_SETTINGS_MODULE": "a.live"}),
        (django(MEDIA + "if is_live():\n  MEDIA_ROOT = '/srv'"), {}),
        (django(MEDIA + "if is_live():\n  STORAGES = REMOTE"), {}),
        (django(MEDIA + "if is_live():\n  from .live import *"), {}),
        (django(sqlite("'a.db'") + "DATABASES['default'].update(live())"), {}),
        (django(f"if is_live():\n  {HEROKU}"), {}),
        (django(MEDIA + "if env('S3'):\n  STORAGES = REMOTE"), {}),
        (django(MEDIA + "not Python at all"), {}),
        (package_json(dependencies={"sqlite3": "5"}) | {"server.js": ""}, {}),
    ],
)
def test_a_guess_is_called_a_guess_and_creates_nothing(files, variables):
    push = first_push(files, **variables)
    (note,) = (each for each in push.notes if "is lost" in each)
    assert note.startswith("Guess: ")
    assert not push.config.volumes


@pytest.mark.parametrize(
    ("files", "variables", "fix"),
    [
        (django(HEROKU), {}, "-v shop-data:/data -e DATABASE_URL=sqlite:////data/db.sqlite3"),
        (django(sqlite("BASE_DIR / 'db.sqlite3'")), {}, "set NAME in DATABASES to /data/"),
        (django(sqlite("'a.db'")), {"DATABASE_URL": "postgres://db/a"}, "set NAME in DATABASES"),
        (django(HEROKU + "DATABASES['default']['A'] = 1"), {}, "-e DATABASE_URL=sqlite:"),
        (django("MEDIA_ROOT = BASE_DIR"), {}, "set MEDIA_ROOT to /data/media"),
        (LARAVEL, {}, "-e DB_DATABASE=/app/storage/app/database.sqlite"),
        (PRISMA, {"DATABASE_URL": "file:./dev.db"}, "-e DATABASE_URL=file:/data/app.db"),
    ],
)
def test_data_next_to_the_code_stops_the_first_push_except_in_a_preview(files, variables, fix):
    with pytest.raises(DeployError, match="-e DISCARD_CONTAINER_DATA=1") as raised:
        first_push(files, **variables)
    assert fix in raised.value.details[0]
    with pytest.raises(DeployError):
        plan_push(PushTarget("shop", Path()), AppConfig(environment_variables=variables), ())
    assert not first_push({}, is_preview=True, **variables).config.volumes
    assert mounted({}, **variables, DISCARD_CONTAINER_DATA="1") == []


@pytest.mark.parametrize(
    ("instructions", "paths"),
    [
        ("COPY . /srv", ["/data", "/var/www/html"]),
        ("COPY theme /var/www/html/themes/a", ["/data"]),
        ("COPY --from=a /empty /data\nCOPY --from=a /site /var/www/html", ["/data"]),
        ("COPY . .", ["/data"]),  # the base image's working directory can be a VOLUME
    ],
)
def test_a_volume_of_the_base_image_is_mounted_unless_it_is_temporary_or_code(instructions, paths):
    push = first_push({"Dockerfile": f"FROM a\n{instructions}", "theme/a.php": ""})
    declared = ["/tmp", "/var/cache/nginx", "/var/www/html", "data/"]
    notes = [*mount_image_volumes(push, push.config, "shop", "d", declared)]
    assert [each.path for each in push.config.volumes] == paths
    assert len(notes) == 2


def test_only_automatic_volumes_of_a_failed_push_are_removed():
    config = first_push(RAILS).config
    config.volumes.add(volume="shop-chosen", path="/chosen")
    remove_automatic_volumes(config, "shop", "d")
    assert [each.volume for each in config.volumes] == ["shop-chosen"]


def test_an_automatic_name_belongs_to_one_app():
    name = automatic_name("d", "shop-a", "/data")
    assert is_automatic_name("d", "shop-a", name)
    assert not is_automatic_name("d", "shop", name)
    assert not is_automatic_name("other", "shop-a", name)
