"""Detects PHP apps and plans their builds. `build.sh` does the work, and Apache serves them."""

import posixpath
import re
import shlex
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import ClassVar

from diegod.builders import priorities
from diegod.builders.app_source import (
    app_source,
    first_path,
    procfile_commands,
    read_json,
    text_at,
)
from diegod.builders.commands import program_name, simple_commands
from diegod.builders.guesses import guess
from diegod.builders.node.assets import with_assets
from diegod.builders.php.laravel import LARAVEL, laravel_advice
from diegod.builders.php.project import (
    OPTIONS,
    PhpProject,
    php_extensions,
    php_version,
    read_php_project,
)
from diegod.builders.php.symfony import SYMFONY, committed_defaults, symfony_advice
from diegod.builders.server_configs import OTHER_SERVERS, foreign_config_notes
from diegod.builders.shell_scripts import plan_script, read_script
from diegod.contracts.builder import (
    BaseImage,
    BuildError,
    BuildPlan,
    Detection,
    Source,
    ToolImage,
)
from diegod.models.hints.invisible_characters import in_one_line

_SERVER = "/opt/diegod/php"
_PUBLIC_NAMES = ("public", "web", "htdocs", "webroot", "public_html", "www", "html")
_HEROKU_COMMANDS = ("heroku-php-apache2", "heroku-php-nginx")
_APPLIED_OPTIONS = {"WEBDIR", "WEB_SERVER", "APP_START_CMD", "PHP_VERSION"}
_APPLIED_OPTIONS |= {"PHP_EXTENSIONS", "ZEND_EXTENSIONS"}
_COMPOSER = ToolImage(name="composer", version="2", paths=["usr/bin/composer"])
_MIGRATION_COMMANDS = {
    LARAVEL: "php artisan migrate --force",
    "doctrine/doctrine-migrations-bundle": "php bin/console doctrine:migrations:migrate -n",
}
_OWN_FILE = re.compile(r"(?!(.*/)?(vendor|node_modules|\.[^/]+)/).*\.php")


class PhpBuilder:
    example: ClassVar[Mapping[str, str]] = {
        "composer.json": '{"require": {"php": "^8.2", "ext-intl": "*", "twig/twig": "^3"}}',
        "composer.lock": '{"packages": [{"require": {"php": ">=8.1"}}]}',
        OPTIONS: '{"WEBDIR": "public"}',
        "public/index.php": "<?php echo 'hello';\n",
    }

    def detect(self, source: Source) -> Detection | None:
        index = first_path(source, *(f"{name}/index.php" for name in _PUBLIC_NAMES), "index.php")
        if index:
            return Detection(index, priorities.SERVER)
        path = min(_php_files(source), key=lambda path: (path.count("/"), path), default="")
        with suppress(BuildError):
            if path and (_public_directory(source) or "/" not in path):
                return Detection(path, priorities.PROGRAM)
        listed = first_path(source, "composer.json") or (procfile_commands(source) and path)
        return Detection(listed, priorities.LANGUAGE_FILE) if listed else None

    def plan(self, source: Source) -> BuildPlan:
        project, notes = read_php_project(source), list[str]()
        version = php_version(source, project, notes)
        extensions = php_extensions(project, version, notes)
        advice = "Apache serves the app: put its rules into .htaccess"
        notes += foreign_config_notes(source, OTHER_SERVERS, advice)
        notes += (*_advice(source, project), *_framework_advice(source, project))
        uses_composer = "composer.json" in source.paths()
        is_laravel = project.requires(LARAVEL)
        environment = {"PATH": f"{_SERVER}/bin:${{PATH}}"}
        if is_laravel:
            environment |= {"APP_ENV": "production", "LOG_CHANNEL": "stderr"}
        elif project.requires(SYMFONY):
            environment["APP_ENV"] = "prod"
            if "APP_DEBUG" in committed_defaults(source):  # error pages would show secrets
                environment["APP_DEBUG"] = "0"
        plan = BuildPlan(
            summary=f"PHP {version} with " + ("Laravel" if is_laravel else "Apache"),
            build_image=BaseImage("php", f"{version}-apache"),
            script=plan_script(
                "php/build.sh",
                server=_SERVER,
                bundled=" ".join(extensions.bundled),
                pecl="\n".join(extensions.pecl),
                pecl_php=read_script("php/pecl.php"),
                app_env=environment.get("APP_ENV", ""),
                maps_assets="yes" if project.requires("symfony/asset-mapper") else "",
                public=_public_directory(source) or ".",
                apache_conf=read_script("php/apache.conf"),
                start_sh=read_script("php/start.sh"),
                graceful_server_sh=read_script("scripts/graceful_server.sh"),
            ),
            environment=environment,
            processes=_processes(source, project),
            system_packages=[*extensions.system_packages, *(["unzip"] if uses_composer else [])],
            tool_images=[_COMPOSER] if uses_composer else [],
            notes=notes,
        )
        return with_assets(source, plan)


def _php_files(source: Source) -> Iterator[str]:
    return (path for path in source.paths() if _OWN_FILE.fullmatch(path) and path.isprintable())


def _public_directory(source: Source) -> str:
    """Return the directory to serve, or "" if the app has no pages."""
    paths = source.paths()
    options, composer = read_json(source, OPTIONS), read_json(source, "composer.json")
    for given in (text_at(options, "WEBDIR"), text_at(composer, "extra.public-dir")):
        directory = posixpath.normpath(given)
        if given.isprintable() and any(path.startswith(f"{directory}/") for path in paths):
            return directory
    for index in ("index.php", "index.html"):
        if path := first_path(source, *(f"{name}/{index}" for name in _PUBLIC_NAMES), index):
            return posixpath.dirname(path) or "."
    directories = set(map(posixpath.dirname, _php_files(source)))
    public = next((name for name in _PUBLIC_NAMES if name in directories), "")
    return public or ("." if "" in directories and not composer else "")


def _processes(source: Source, project: PhpProject) -> dict[str, str]:
    if text_at(project.options, "WEB_SERVER") == "none":
        script = first_path(
            source, text_at(project.options, "APP_START_CMD"), "app.php", "main.php"
        )
        return {"worker": shlex.join(["php", f"./{script}"])} if script else {}
    directory = _public_directory(source)
    return {"web": shlex.join(["serve-php", directory])} if directory else {}


def _advice(source: Source, project: PhpProject) -> Iterator[str]:
    """Yield notes for the user.

    Raise BuildError for options of Heroku's servers, which can have access rules.
    """
    commands = procfile_commands(source)
    for process, command in commands.items():
        for words in simple_commands(command):
            option = next((word for word in words[1:] if word.startswith("-")), "")
            if program_name(words) in _HEROKU_COMMANDS and option:
                raise BuildError(
                    f"the process type {process} passes {in_one_line(option, 30)} to "
                    f"{program_name(words)}, which is not supported. Put the server's rules into "
                    ".htaccess and PHP's settings into .user.ini, and remove the option"
                )
    uses_nginx = any("heroku-php-nginx" in command for command in commands.values())
    if uses_nginx or text_at(project.options, "WEB_SERVER") == "nginx":
        yield "Apache serves the app instead of nginx."
    if unknown := sorted(project.options.keys() - _APPLIED_OPTIONS):
        yield f"Not applied: {in_one_line(', '.join(unknown), 200)} in {OPTIONS}."
    has_packages = any("/" in name for name, _ in project.requirements())
    if has_packages and not project.lock:
        yield "There is no composer.lock, so versions can differ. Run `composer update`."


def _framework_advice(source: Source, project: PhpProject) -> Iterator[str]:
    yield from laravel_advice(app_source(source))
    yield from symfony_advice(app_source(source))
    commands, files = procfile_commands(source), list(_php_files(source))
    if "release" not in commands and any("migrations/" in path for path in files):
        for package in filter(project.requires, _MIGRATION_COMMANDS):
            yield guess(
                "Migrations do not run automatically. To run them before each rollout, add this "
                f"line to Procfile: release: {_MIGRATION_COMMANDS[package]}"
            )
    has_other_index = any(path.endswith("/index.php") for path in files)
    if has_other_index and "web" not in commands and _public_directory(source) == ".":
        yield (
            "The top directory is served. If only one directory is public, add this line to "
            "Procfile: web: serve-php DIRECTORY"
        )
