"""Files and directories next to the Compose file, and absolute bind mounts."""

import gzip
import hashlib

import pytest

from tests.compose.cases.comparison import Comparison, Observations
from tests.compose.cases.engines import Diegod
from tests.compose.cases.project import Project

pytestmark = [pytest.mark.root, pytest.mark.timeout(400)]


def test_a_site_of_200_files_is_served_and_updated(compare: Comparison) -> None:
    file = "services: {site: {image: 'web:1', ports: ['18011:80'], volumes: ['./site:/www:ro']}}"

    def scenario(project: Project) -> Observations:
        project.write("compose.yaml", file)
        project.write("site/index.html", "mine")
        for number in range(200):
            project.write(f"site/pages/{number}.html", f"page {number}")
        (project.directory / "site/last.html").symlink_to("pages/199.html")
        project.up()
        first = {
            "index": project.await_page(18011),
            "pages": [project.get(18011, f"/pages/{number}.html") for number in range(200)],
            "link": project.get(18011, "/last.html"),
            "write": project.shell("site", "touch /www/new 2>&1 | grep -o Read-only"),
        }
        project.write("site/index.html", "changed")
        project.up()
        return {**first, "updated": project.await_page(18011, other_than="mine")}

    pages = [f"page {number}" for number in range(200)]
    expected = {"index": "mine", "pages": pages, "link": "page 199", "write": "Read-only"}
    compare(scenario, {**expected, "updated": "changed"})


def test_initialization_scripts_arrive_whatever_their_size_or_type(compare: Comparison) -> None:
    file = """
        services:
          small: {image: "database:1", volumes: ["./small:/initdb.d"]}
          packed: {image: "database:1", volumes: ["./packed:/initdb.d:ro"]}
          dump: {image: "database:1", volumes: ["./dump.sql:/initdb.d/dump.sql:ro"]}
    """
    insert = b"insert into t values (1);\n"
    files = {
        "small": {"small/1.sql": b"create table t(i int);\n", "small/2.sql": insert},
        "packed": {"packed/1.sql": insert, "packed/2.sql.gz": gzip.compress(insert)},
        "dump": {"dump.sql": insert * 8000},
    }

    def scenario(project: Project) -> Observations:
        project.write("compose.yaml", file)
        for contents in files.values():
            for name, content in contents.items():
                project.write(name, content)
        project.up()
        return {name: project.shell(name, "cat /initdb.d/* | sha256sum")[:64] for name in files}

    joined = {name: b"".join(contents.values()) for name, contents in files.items()}
    compare(scenario, {name: hashlib.sha256(data).hexdigest() for name, data in joined.items()})


def test_a_mounted_script_stays_executable(compare: Comparison) -> None:
    file = """
        services:
          checked:
            image: shell:1
            volumes: ["./scripts:/scripts"]
            healthcheck: {test: /scripts/ok.sh, interval: 1s}
    """

    def scenario(project: Project) -> Observations:
        project.write("compose.yaml", file)
        project.write("scripts/ok.sh", "#!/bin/sh\n", 0o755)
        project.write("scripts/private", "key", 0o600)
        project.run("up", "-d", "--wait")
        return {**project.states(), "modes": project.shell("checked", "stat -c %a /scripts/*")}

    compare(scenario, {"checked": "running (healthy)", "modes": "755\n600"})


def test_the_build_context_can_be_mounted(compare: Comparison) -> None:
    """The image does not contain the files. It exists already, so neither engine builds it."""
    file = "services: {site: {build: ., image: 'web:1', ports: ['18012:80'], volumes: ['.:/www']}}"

    def scenario(project: Project) -> Observations:
        project.write("compose.yaml", file)
        project.write("Dockerfile", "FROM web:1")
        project.write("index.html", "mine")
        project.run("up", "-d", "--no-build")
        return {"page": project.await_page(18012)}

    compare(scenario, {"page": "mine"})


def test_a_file_added_to_a_data_directory_arrives_and_the_data_stays(compare: Comparison) -> None:
    file = """
        services:
          home:
            image: shell:1
            command: ["echo $$V >> /config/state.db; sleep 1000000"]
            environment: {V: "${V:-1}"}
            volumes: ["./config:/config"]
    """

    def scenario(project: Project) -> Observations:
        project.write("compose.yaml", file)
        project.up()
        project.await_output("home", "cat /config/state.db")
        project.write("config/settings.yaml", "a: 1")
        project.up(V="2")
        project.await_output("home", "grep 2 /config/state.db")
        return {
            "state": project.shell("home", "cat /config/state.db").split(),
            "files": project.shell("home", "ls /config").split(),
        }

    compare(scenario, {"state": ["1", "2"], "files": ["settings.yaml", "state.db"]})


def test_an_absolute_bind_mount_shares_the_hosts_directory(compare: Comparison) -> None:
    def scenario(project: Project) -> Observations:
        host = project.write("../srv/index.html", "from the host").parent.resolve()
        service = f"{{image: 'web:1', ports: ['18013:80'], volumes: ['{host}:/www']}}"
        project.write("compose.yaml", f"services: {{site: {service}}}")
        first = project.attempt("up", "-d")
        grants = project.engine.grant(first) if isinstance(project.engine, Diegod) else 0
        project.up()
        page = project.await_page(18013)
        project.shell("site", "echo from the container > /www/upload")
        return {
            "first exit status": first.status,
            "admin commands": grants,
            "page": page,
            "upload": (host / "upload").read_text(),
        }

    expected = {"page": "from the host", "upload": "from the container\n"}
    compare(
        scenario,
        {**expected, "first exit status": 0, "admin commands": 0},
        # A host path needs an admin's grant, and `up` prints the command.
        diegod_differs={"first exit status": 4, "admin commands": 1},
    )
