"""A push reports what would break an app or lose its data, and the suggested fix works."""

import json
import re
import shlex
from pathlib import Path

import pytest

from diegod.deploy.apps.preparation import PreparedPush, prepare_push
from diegod.deploy.apps.targets import PushTarget
from diegod.models.deploy_errors import DeployError
from diegod.v1.app_pb2 import AppConfig, Release
from tests.unit.builders.plans import package_json
from tests.unit.client.sources.trees import git, write_files

DATABASES = """
default: &default
  adapter: sqlite3
  pool: <%= ENV.fetch("RAILS_MAX_THREADS") { 5 } %>
development:
  <<: *default
  host: elsewhere
production:
  primary: &first
    <<: *default
    database: storage/production.sqlite3
  cache:
    <<: *first
    database: storage/production_cache.sqlite3
"""
RAILS = {
    "Gemfile": 'gem "rails"\ngem "puma"\ngem "sqlite3"',
    "config/database.yml": DATABASES,
    "config/environments/production.rb": "  config.active_storage.service = :local\n"
    "  config.active_job.queue_adapter = :solid_queue",
    **dict.fromkeys(("config.ru", "config/application.rb", "db/cache_schema.rb"), ""),
}
RAILS_POSTGRES = {
    **RAILS,
    "Gemfile": 'gem "rails"\ngem "puma"\ngem "pg"',
    "config/database.yml": DATABASES.replace("adapter: sqlite3", "adapter: postgresql"),
}
RAILS_DOCKERFILE = {
    "Dockerfile": "FROM ruby AS base\nWORKDIR /rails\nFROM base AS build\nWORKDIR /other\n"
    'COPY . .\nFROM base\nCOPY --from=build /other /rails\nENTRYPOINT ["/rails/bin/entry"]'
}
LARAVEL = {
    "composer.json": '{"require": {"laravel/framework": "^12.0"}}',
    "config/database.php": "'default' => env('DB_CONNECTION', 'sqlite'), 'url' => env('DB_URL')",
    "public/index.php": "",
}
SYMFONY = {
    "composer.json": '{"require": {"symfony/framework-bundle": "7.4.*"}}',
    ".env": "APP_ENV=dev\nAPP_SECRET=\nDEFAULT_URI=http://localhost\n",
    "config/packages/routing.yaml": "when@test:\n  a: '%env(A)%'\n\n  b: '%env(B)%'\n"
    "uri: '%env(DEFAULT_URI)%'\nc: '%env(default::C)%' # '%env(D)%'\nenv(E): 1\ne: '%env(int:E)%'",
    **dict.fromkeys(("public/index.php", ".env.local", ".env.dev"), ""),
}
DJANGO = {"manage.py": "DJANGO_SETTINGS_MODULE", "requirements.txt": "django", "a/wsgi.py": ""}
LFS_POINTER = f"version https://git-lfs.github.com/spec/v1\noid sha256:{1:064}\nsize 1\n"


@pytest.fixture(autouse=True)
def _source_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def prepare(files, current=None, **variables) -> PreparedPush:
    write_files(Path(), files)
    flags = AppConfig(environment_variables=variables)
    return prepare_push(PushTarget("shop", Path()), current, flags, ())


def notes(files, current=None, **variables) -> str:
    return "\n".join(prepare(files, current, **variables).notes)


def track(files) -> None:
    write_files(Path(), files)
    git(Path(), "init")
    git(Path(), "add", ".")


@pytest.mark.parametrize("has_index", [True, False])
def test_an_incomplete_checkout_stops_only_a_new_app(has_index):
    files = {"index.html": "", "logo.png": LFS_POINTER, "lfs.md": f"{LFS_POINTER}is a pointer"}
    Path("theme").mkdir()
    if has_index:
        track(files)
        git(Path(), "update-index", "--add", "--cacheinfo", f"160000,{1:040},theme")
    else:
        files[".gitmodules"] = '[submodule "a"]\r\n\tpath = theme\r\n'
    with pytest.raises(DeployError) as raised:
        prepare(files)
    pointers, submodules = raised.value.details
    assert re.search(r": logo\.png\. .*git lfs pull$", pointers)
    assert re.search(r": theme\. .*git submodule update --init", submodules)
    with pytest.raises(DeployError):
        prepare({}, Release(state=Release.FAILED))
    assert list(prepare({}, Release(state=Release.CURRENT)).notes) == [pointers, submodules]
    assert not notes({".cfignore": "logo.png\ntheme"})
    assert not notes({".cfignore": "", "logo.png": "image", "theme/a.css": ""})


@pytest.mark.parametrize(
    ("files", "flags"),
    [
        (RAILS, "-v shop-storage:/app/storage"),
        (RAILS | RAILS_DOCKERFILE, "-v shop-storage:/rails/storage"),
        (RAILS_POSTGRES | {"db/schema.rb": "active_storage_blobs"}, "-v shop-storage:/app/storage"),
        (
            RAILS | {"config/database.yml": "production:\n  database: db/production.sqlite3"},
            "-v shop-storage:/app/storage -e DATABASE_URL=sqlite3:/app/storage/primary.sqlite3",
        ),
        (
            LARAVEL,
            "-v shop-storage-app:/app/storage/app -e DB_DATABASE=/app/storage/app/database.sqlite",
        ),
        (
            LARAVEL | {"Dockerfile": "FROM php\nENV TOP=/www DB_CONNECTION=pgsql\nCOPY . $TOP"},
            "-v shop-storage-app:/www/storage/app",
        ),
        (
            SYMFONY | {".env": 'DATABASE_URL="sqlite:///%kernel.project_dir%/var/data.db"'},
            "-v shop-var-storage:/app/var/storage "
            "-e DATABASE_URL=sqlite:////app/var/storage/data.db",
        ),
        (DJANGO | {"a/settings.py": "MEDIA_ROOT = BASE_DIR / 'media'"}, "-v shop-media:/app/media"),
        (DJANGO | {"a/settings.py": "django.db.backends.sqlite3"}, "-v shop-data:/data"),
        (package_json(dependencies={"sqlite3": "5"}) | {"server.js": ""}, "-v shop-data:/data"),
        (
            {
                "Dockerfile": 'FROM a\nWORKDIR /app\nVOLUME ["/tmp", "/app", "/app/src", "/db"]',
                "src/main.c": "",
            },
            "-v shop-db:/db",
        ),
    ],
)
def test_data_in_the_container_is_reported_until_a_volume_has_it(files, flags):
    track(files)
    assert re.findall(r"(?m)in a volume, push with: (.*?)(?: \(|$)", notes({})) == [flags]
    mount, *assignments = flags.split()[1::2]
    current = Release(config={"volumes": [{"path": mount.partition(":")[2]}]})
    assert "in a volume" not in notes({}, current, **dict(a.split("=") for a in assignments))


MEDIA = "MEDIA_ROOT = BASE_DIR / 'media'\n"
S3 = '"storages.backends.s3.S3Storage"'
REMOTE = f'STORAGES = {{"default": {{\n"BACKEND": {S3}}}}}\n'


@pytest.mark.parametrize(
    "settings",
    [
        f'{MEDIA}if os.getenv("BUCKET"):\n    {REMOTE}',
        f"if BUCKET:\n    {REMOTE}else:\n    {MEDIA}",
        f"{MEDIA}DEFAULT_FILE_STORAGE = {S3} if BUCKET else LOCAL",
        f"{MEDIA}DEFAULT_FILE_STORAGE = env('STORAGE', {S3})",
        f"{MEDIA}{REMOTE}if not BUCKET:\n    STORAGES['default'] = LOCAL",
        f"{MEDIA}STATICFILES_STORAGE = {S3}",
        MEDIA + REMOTE.replace("default", "staticfiles"),
        f"{MEDIA}{REMOTE}not Python at all",
        "MEDIA_ROOT = BASE_DIR / 'media'  # uploads\r\n",
    ],
)
def test_django_uploads_are_reported_if_they_can_be_local(settings):
    assert "-v shop-media:/app/media" in notes(DJANGO | {"a/settings.py": settings})


@pytest.mark.parametrize(
    "remote", [REMOTE, f"DEFAULT_FILE_STORAGE = {S3}", f"STORAGES['default']['BACKEND'] = {S3}"]
)
def test_remote_storage_applies_only_in_the_settings_that_the_server_loads(remote):
    assert "uploads" in notes(DJANGO | {"a/settings/base.py": MEDIA, "a/settings/live.py": remote})
    assert "uploads" not in notes({}, DJANGO_SETTINGS_MODULE="a.settings.live")
    wsgi = 'os.environ.setdefault("DJANGO_SETTINGS_MODULE", "a.settings.live")'
    assert "uploads" not in notes({"a/wsgi.py": wsgi})
    assert "uploads" not in notes({"a/wsgi.py": "", "a/settings/base.py": MEDIA + remote})


def test_a_computed_media_root_is_reported():
    settings = {"a/settings.py": "MEDIA_ROOT = os.environ.get('FILES', TOP / 'media')"}
    assert "-v shop-data:/data (and set MEDIA_ROOT" in notes(DJANGO | settings)
    assert "-v shop-files:/files" in notes({}, FILES="/files")


@pytest.mark.parametrize(
    ("service", "is_named_by_variable"),
    [
        ('ENV["STORE"].present? ? :amazon : :local', False),
        ('if ENV["STORE"]\n :amazon\nelse\n :local\nend', False),
        ('ENV.fetch("STORE", "local").to_sym', True),
    ],
)
def test_rails_uploads_are_reported_if_they_can_be_local(service, is_named_by_variable):
    settings = {"config/environments/production.rb": f"config.active_storage.service = {service}"}
    assert "uploads" in notes(RAILS_POSTGRES | settings | {"db/schema.rb": "active_storage_blobs"})
    assert ("uploads" not in notes({}, STORE="amazon")) == is_named_by_variable


def test_a_volume_at_another_path_does_not_hide_the_note():
    assert "-v shop-storage" in notes(RAILS, Release(config={"volumes": [{"path": "/app/stor"}]}))


@pytest.mark.parametrize("variable", ["RAILS_MASTER_KEY", "SOLID_QUEUE_IN_PUMA"])
def test_rails_with_a_dockerfile_gets_the_advice_for_rails(variable):
    assert variable in notes(RAILS | RAILS_DOCKERFILE)
    assert variable not in notes({}, **{variable: "1"})


def test_rails_8_prepares_each_database_and_needs_its_url():
    assert prepare(RAILS_POSTGRES).config.release_command == "bundle exec rails db:prepare"
    assert "Set CACHE_DATABASE_URL, as" in notes({}, DATABASE_URL="a")
    assert "_URL" not in notes({}, DATABASE_URL="a", CACHE_DATABASE_URL="b")
    text = RAILS_POSTGRES["config/database.yml"].replace("pool:", 'host: <%= ENV["DB"] %>\n  pool:')
    assert "Set DATABASE_URL, CACHE_DATABASE_URL" in notes({"config/database.yml": text})
    assert "_URL" not in notes({}, DB="a")


def test_an_ignored_database_config_is_reported():
    assert "needs DATABASE_URL" in notes(RAILS_POSTGRES | {".gitignore": "database.yml"})
    assert "database.yml" not in notes({}, DATABASE_URL="a")
    gemfile = {"Gemfile": 'gem "rails"\ngem "puma"\nFile.read("config/database.yml")'}
    assert "the Gemfile reads it" in notes(gemfile, DATABASE_URL="a")
    assert "Gemfile reads" not in notes({".cfignore": "!config/database.yml"})


def test_laravel_needs_its_own_variables_for_a_database_server():
    assert re.search("(?s)SQLite.*DB_CONNECTION.*=DB_URL", notes(LARAVEL, DATABASE_URL="a"))
    assert "=DB_URL" in notes({}, DB_CONNECTION="pgsql", DATABASE_URL="a")
    assert not re.search("SQLite|DB_", notes({}, DB_CONNECTION="pgsql", DB_URL="a"))


def test_only_the_tracked_defaults_of_symfony_are_uploaded():
    def uploaded(files):
        return [path for path in prepare(files).source.paths() if path.startswith(".env")]

    assert uploaded(SYMFONY) == []
    assert "needs these variables: DEFAULT_URI. " in notes({})
    track({})
    assert uploaded({}) == [".env"]
    assert "APP_SECRET" in notes({})
    assert "Symfony needs" not in notes({}, APP_SECRET="a")
    assert prepare({".env": "APP_DEBUG=1"}).plan.environment["APP_DEBUG"] == "0"
    assert uploaded({".cfignore": ".env"}) == []
    assert uploaded({".cfignore": "", **LARAVEL}) == []


@pytest.mark.parametrize(
    ("ignore_file", "pattern", "fixed_file"),
    [
        (".dockerignore", "/data/", ".dockerignore"),
        (".dockerignore", "**/.ht*", ".dockerignore"),
        (".gitignore", "data", ".cfignore"),
    ],
)
def test_an_omitted_access_rule_is_reported(ignore_file, pattern, fixed_file):
    rules = {"data/.htaccess": "Require all denied", "data/a/.htaccess": "# Deny from all"}
    git(Path(), "init")
    found = notes({"index.php": "", "p/index.php": "", ignore_file: pattern, **rules})
    assert "restricts access: data/.htaccess. " in found
    assert "serve-php DIRECTORY" in found
    assert "restricts access" not in notes({fixed_file: f"{pattern}\n!data/.htaccess"})


@pytest.mark.parametrize("add", [track, lambda files: write_files(Path(), files)])
def test_a_front_end_that_dockerignore_lists_is_planned(add):
    program = {"go.mod": "module a\ngo 1.22", "main.go": "package main\nfunc main() {}"}
    add({**program, "web/package.json": "{}", ".dockerignore": "/web/"})
    assert "`build.command: cd web && " in notes({})


def test_a_server_that_dockerignore_lists_does_not_stop_a_static_site():
    track({"index.html": "", "api/server.js": "require('express')", ".dockerignore": "api"})
    push = prepare({})
    assert (push.builder, push.source.hidden) == ("static", ["api/server.js"])


def test_a_replaced_entrypoint_is_reported():
    assert not notes(RAILS_DOCKERFILE)
    assert "`web: /rails/bin/entry puma`" in notes({"Procfile": "web: puma"})
    assert prepare({}).config.processes[0].command == "puma"
    assert not notes({"Procfile": "web: bin/entry puma"})
    assert not notes({"Dockerfile": 'FROM a\nENTRYPOINT ["/init"]\nENTRYPOINT []'})


def test_a_missing_source_of_copy_is_reported_with_its_line():
    dockerfile = (
        'FROM a AS unused\nCOPY gone /\nFROM a\nCOPY ["target/a.jar", "ignored", "/"]\n'
        "COPY . ./src/ /src/a link/a lock* $X /\nCOPY --from=b gone /\n"
        "ADD https://example.com/a /\nCOPY <<END /a\nCOPY gone /\nEND"
    )
    Path("link").symlink_to("src")
    found = notes({"Dockerfile": dockerfile, "src/a": "", "ignored": "", ".dockerignore": "ign*"})
    assert re.findall(r":(\d+): .*? because (\S+)", found) == [
        ("4", "target/a.jar"),
        ("4", "ignored"),
    ]


@pytest.mark.parametrize("start", ["nx serve", "npx nx run api:serve", "nx run-many -t dev"])
def test_a_development_server_is_reported(start):
    assert "development server" in notes(package_json(scripts={"start": start, "build": "x"}))
    assert not notes({"Procfile": "web: node dist/main.js"})


def test_next_retains_typescript_for_its_config():
    files = package_json(
        scripts={"start": "next start", "build": "next build"},
        dependencies={"next": "15"},
        devDependencies={"typescript": "5"},
    )
    assert "\nretain_dev=''\n" in prepare(files).plan.script
    assert "\nretain_dev=1\n" in prepare({"next.config.ts": ""}).plan.script


def test_vite_with_express_needs_a_start_command():
    files = package_json(
        main="server/index.js",
        scripts={"build": "vite build"},
        dependencies={"express": "5", "vite": "7"},
    )
    with pytest.raises(DeployError, match='"start" script, a Procfile'):
        prepare(files | {"index.html": "", "server/index.js": "require('express')"})
    assert prepare({"Procfile": "web: node server/index.js"}).builder == "node"


@pytest.mark.parametrize("app", [{"Dockerfile": "FROM a", ".dockerignore": "*"}, {"main.py": ""}])
def test_cron_entries_become_commands(app):
    commands = ["npm run send-mail", "bin/send_mail.sh --to 'a b' && echo $A", "tidy"]
    cron = [{"command": each, "schedule": "*/5 * * * *"} for each in commands]
    cron.append({"command": "paused", "schedule": "@daily", "maintenance": True})
    files = {**app, "Procfile": "web: a\ntidy: rm b", "app.json": json.dumps({"cron": cron})}
    expected = {"send-mail": commands[0], "send-mail-2": commands[1], "tidy": "rm b"}
    assert list(map(shlex.split, re.findall("run: (.*)", notes(files)))) == [
        ["diegod", "app", "schedule", "shop", name, "--cron", "*/5 * * * *", "--", command]
        for name, command in expected.items()
    ]
    schedules = [{"name": name, "command": command} for name, command in expected.items()]
    assert "cron" not in notes({}, Release(config={"schedules": schedules}))


@pytest.mark.parametrize(
    ("text", "note"),
    [
        ('{"expo": {"cron": [1]}}', "^$"),
        ("[1]", "^$"),
        ('{"cron": [,]}', "line 1 column 11"),
        ('{"cron": 5}', 'entry 1 .* needs a "command"'),
        ('{"cron": [{"command": "a", "schedule": "@every 1h"}]}', "not supported.*EXPRESSION"),
    ],
)
def test_other_contents_of_app_json_do_not_stop_a_push(text, note):
    assert re.search(note, notes({"index.html": "", "app.json": text}))


@pytest.mark.parametrize(
    "files",
    [
        {**RAILS, "config/database.yml": "production:\n  database: <%= ENV['FILE'] %>"},
        {**LARAVEL, "config/database.php": "'default' => chosen_database()"},
        {**SYMFONY, "migrations/a.php": ""},
        {**DJANGO, "a/settings.py": "DEBUG = True\nMEDIA_ROOT = 'media'\nA = 'backends.sqlite3'"},
        {**package_json(dependencies={"sqlite3": "5"}), "server.js": ""},
    ],
)
def test_advice_from_the_settings_of_a_framework_is_called_a_guess(files):
    facts = ("There is no ", "Not uploaded", "The start command needs")
    advice = [each for each in prepare(files).notes if not each.startswith(facts)]
    assert advice
    assert all(each.startswith("Guess: ") for each in advice)


def test_a_declared_volume_is_no_guess():
    assert notes({"Dockerfile": "FROM a\nVOLUME /db"}).startswith("The Dockerfile's VOLUME /db")
