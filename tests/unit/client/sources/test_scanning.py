"""Which files a push uploads. tests/fuzz/test_ignore_rules.py compares the pattern syntax."""

import os
import stat

import pytest

from diegod.client.sources import SourceError, scan_source, scanning
from diegod.client.sources.notes import Topic
from diegod.models import limits
from tests.unit.client.sources.trees import git, listed_by_git, uploaded, write_files


def test_all_three_ignore_files_apply(tmp_path):
    ignores = {".gitignore": "dist\n*.key", ".cfignore": "  docs\r\n", ".dockerignore": "*.md"}
    write_files(tmp_path, ignores)
    write_files(tmp_path, ["dist/a", "static/a.key", "docs/a", "a.md", "static/a.md"])
    git(tmp_path, "init")
    assert uploaded(tmp_path) == uploaded(tmp_path, for_dockerfile=True) == {"static/a.md"}
    assert scan_source(tmp_path).notes == [
        Topic.GIT_IGNORED.value.format("dist/, static/a.key"),
        Topic.DOCKER_IGNORED.value.format("a.md"),
    ]


@pytest.mark.parametrize(
    "selecting",
    [
        {".cfignore": "!dist\n!src\n!target/*.jar\n!.gitkeep"},
        {
            "Dockerfile": 'COPY src "./dist/" \\\r\n /app/\r\n'
            'ADD ["target/*.jar", "/"]\nCOPY --from=a tmp /'
        },
    ],
)
def test_only_selected_paths_override_gitignore(tmp_path, selecting):
    write_files(tmp_path, {".gitignore": "dist\ntarget\ntmp\n*.key", **selecting})
    wanted = {"dist/a", "src/a", "target/a.jar"}
    write_files(tmp_path, [*wanted, "src/a.key", "target/a", "target/.git/HEAD", "tmp/.gitkeep"])
    assert uploaded(tmp_path, for_dockerfile=True) - {"Dockerfile"} == wanted


@pytest.mark.parametrize(
    ("text", "expected"),
    [("**.c", {"a/x"}), ("a\n! **/x", {"a/x", "b.c"}), ("*\n!a/*.c", {"a/b.c"})],
)
def test_ignore_rules_follow_docker_where_buildah_differs(tmp_path, text, expected):
    write_files(tmp_path, {".dockerignore": text, "a/x": "", "a/b.c": "", "b.c": ""})
    assert uploaded(tmp_path, for_dockerfile=True) == expected


def test_build_settings_are_uploaded_despite_dockerignore(tmp_path):
    write_files(tmp_path, {".dockerignore": "*", "Aptfile": "", "ci/Dockerfile": "", "ci/a": ""})
    git(tmp_path, "init")
    assert uploaded(tmp_path) == {"Aptfile"}
    assert uploaded(tmp_path, for_dockerfile=True, dockerfile="ci/Dockerfile") == {"ci/Dockerfile"}


@pytest.mark.parametrize("has_repository", [True, False])
def test_a_builder_gets_the_files_of_the_project_that_dockerignore_lists(tmp_path, has_repository):
    hidden = {"web/src/a.js", ".htaccess", "composer.json"}
    rules = {".dockerignore": "*\n!*ignore\n!web/kept", ".cfignore": "a.md", ".gitignore": "out"}
    write_files(tmp_path, rules)
    write_files(tmp_path, [*hidden, "web/kept", "a.md", "web/.env"])
    if has_repository:
        git(tmp_path, "init")
        git(tmp_path, "add", ".")
        write_files(tmp_path, ["web/untracked"])
    write_files(tmp_path, ["web/out/a", "web/server.pem", "secrets/a"])
    assert uploaded(tmp_path) == {*hidden, "web/kept"}
    assert uploaded(tmp_path, for_dockerfile=True) == {"web/kept"}
    tree = scan_source(tmp_path)
    assert {*tree.hidden} == hidden
    omitted = "secrets/, web/server.pem" + ", web/untracked" * has_repository
    topic = Topic.HIDDEN if has_repository else Topic.BUILD_ONLY
    assert tree.notes[1:] == [
        Topic.DOCKER_IGNORED.value.format(omitted),
        topic.value.format(".htaccess, composer.json, web/"),
    ]


def test_an_invalid_docker_pattern_is_reported_with_its_line(tmp_path):
    write_files(tmp_path, {".dockerignore": "a\n[b"})
    with pytest.raises(SourceError, match=r"\.dockerignore:2: "):
        scan_source(tmp_path)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_ignore_files_from_windows(tmp_path, encoding):
    write_files(tmp_path, ["é", "b", "c"])
    (tmp_path / ".gitignore").write_bytes("é\r\nb\r\n".encode(encoding))
    assert uploaded(tmp_path) == {"c"}


def test_local_files_are_omitted_and_reported(tmp_path):
    write_files(tmp_path, {".cfignore": "!.env\n!.env.test", ".gitignore": ".env"})
    write_files(tmp_path, {".env.production": "VITE_URL=/", "a/.env.production": "PASSWORD=a"})
    write_files(tmp_path, [".env", "a/.ENV", ".env.local", ".env.test", ".env.example"])
    write_files(tmp_path, ["node_modules/a", "py/pyvenv.cfg", "__pycache__/a", "manifest.yml"])
    assert uploaded(tmp_path) == {".env.production", ".env.test", ".env.example"}
    assert scan_source(tmp_path).notes == [
        Topic.VARIABLES.value.format(".env, .env.local, a/.ENV, a/.env.production"),
        Topic.DEPENDENCIES.value.format("node_modules/, py/"),
    ]


@pytest.mark.parametrize(("version", "algorithm"), [(2, "sha1"), (4, "sha1"), (4, "sha256")])
def test_tracked_files_in_subdirectories_and_worktrees(tmp_path, version, algorithm):
    main = tmp_path / "main"
    tracked = [f"app/{'long' * 50}.log", "app/lib/é"]
    write_files(main, [*tracked, "app/a.LOG", "app/lib/b", "app/new.log", "dist/a.log"])
    write_files(main, {".gitignore": "*.log\nlib/\ndist"})
    git(main, "init", f"--object-format={algorithm}")
    git(main, "config", "core.ignorecase", "true")
    git(main, "add", "--force", ".gitignore", *tracked)
    git(main, "commit", "-m", "first")
    git(main, "worktree", "add", "../other")
    git(main, "add", "--force", "--intent-to-add", "app/new.log")
    git(main, "update-index", f"--index-version={version}")
    assert uploaded(main) == {*tracked, "app/new.log"}
    for directory in (main, main / "app", tmp_path / "other"):
        assert uploaded(directory) == listed_by_git(directory)
    assert uploaded(main / "dist") == {"a.log"}


def test_links_are_not_followed_and_pipes_are_not_opened(tmp_path):
    write_files(tmp_path, {"app/a": "text", "app/.env": "A=b", "outside": "secret"})
    app = tmp_path / "app"
    targets = {"absolute": app / "a", "out": "../outside", "loop": "loop", "env": ".env"}
    for name, target in targets.items():
        (app / name).symlink_to(target)
    os.mkfifo(app / "pipe\x1b")
    tree = scan_source(app)
    assert [tree.read_text(name) for name in targets] == ["text", None, None, None]
    assert set(tree.paths()) == {"a", "absolute"}
    assert tree.notes[1:] == [
        Topic.OUTSIDE_LINK.value.format("out"),
        Topic.SPECIAL_FILE.value.format(r"'pipe\x1b'"),
    ]


def test_without_file_modes_git_and_the_content_decide(tmp_path, monkeypatch):
    write_files(tmp_path, {"marked": "a", "plain": "#![no_std]", "script": "#!/bin/sh\r\n"})
    (tmp_path / "link").symlink_to("plain")
    git(tmp_path, "init")
    git(tmp_path, "add", "link")
    git(tmp_path, "add", "--chmod=+x", "marked")
    (tmp_path / "link").unlink()
    git(tmp_path, "-c", "core.symlinks=false", "checkout", "link")
    monkeypatch.setattr(scanning, "_HAS_MODES", False)
    tree = scan_source(tmp_path)
    modes = {each.name: stat.filemode(each.mode)[:4] for each in tree.entries[1:]}
    assert modes == {"link": "lrwx", "marked": "-rwx", "plain": "-rw-", "script": "-rwx"}
    assert tree.read_text("link") == "#![no_std]"
    assert tree.notes == [Topic.CRLF_SCRIPT.value.format("script")]


def test_the_size_limit_names_the_largest_path(tmp_path):
    write_files(tmp_path, ["data/dump"])
    os.truncate(tmp_path / "data/dump", limits.SOURCE_MIB_MAX << 20)  # a sparse file
    assert uploaded(tmp_path) == {"data/dump"}
    write_files(tmp_path, {"a": "a"})
    with pytest.raises(SourceError, match=r"data/dump \(1,024 MiB\).*\.cfignore"):
        scan_source(tmp_path)
    write_files(tmp_path, {".cfignore": "data"})
    assert uploaded(tmp_path) == {"a"}


def test_the_scan_stops_at_the_file_limit(tmp_path, monkeypatch):
    monkeypatch.setattr(limits, "SOURCE_FILES_MAX", 10)
    write_files(tmp_path, [f"cache/{number}" for number in range(50)])
    with pytest.raises(SourceError, match=r"cache/ \(11\)"):
        scan_source(tmp_path)
