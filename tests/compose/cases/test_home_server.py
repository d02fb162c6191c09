"""Several projects on one server, the names that Docker gives containers, and renamed projects."""

import re
from dataclasses import replace
from pathlib import Path

import pytest

from tests.compose.cases.comparison import Comparison, Observations
from tests.compose.cases.project import Project
from tests.images import nginx
from tests.images.packing import run

pytestmark = [pytest.mark.root, pytest.mark.timeout(400)]

PAGE = "the image's page"
_PACKAGES = Path(__file__).parents[3] / ".cache/packages"
#: Prints the addresses of a name, or the name of an address.
LOOKUP = "lookup() { nslookup $1 | sed -n 's/^Address: //p; s/.*name = //p' | sort; }"


def beside(project: Project, suffix: str) -> Project:
    return replace(project, directory=project.directory.with_name(project.directory.name + suffix))


def address_of(project: Project, service: str) -> str:
    return project.await_output(service, "hostname -i").split()[0]


@pytest.mark.ci
def test_nginx_serves_the_apps_of_two_other_projects(compare: Comparison, tmp_path: Path) -> None:
    nginx.make(tmp_path / "layout", "1", _PACKAGES, tmp_path)
    run(
        "skopeo",
        "copy",
        "-q",
        f"oci:{tmp_path}/layout:1",
        f"docker-archive:{tmp_path}/n.tar:nginx:1",
    )
    for engine in (compare.docker, compare.diegod):
        engine.load(tmp_path / "n.tar", "nginx:1")
    front = """
        services:
          proxy:
            image: nginx:1
            ports: ["18070:80"]
            networks: [edge]
            volumes: ["./site.conf:/etc/nginx/sites-enabled/default:ro"]
        networks: {edge: {name: NETWORK}}
    """
    site = """
        server {
          resolver 127.0.0.11 valid=1s;
          location ~ ^/(?<app>[^/]+)$ { proxy_pass http://$app:8000/; }
        }
    """
    app = """
        services:
          NAME:
            image: shell:1
            command: ["wget -O /www/index.html db:8000 && httpd -f -p 8000 -h /www"]
            networks: [default, edge]
            restart: always
            deploy: {placement: {constraints: [node.hostname == CELL]}}
          db:
            image: shell:1
            command: ["echo data of NAME > /www/index.html; httpd -f -p 8000 -h /www"]
            expose: [8000]
        networks: {edge: {external: true, name: NETWORK}}
    """

    def scenario(project: Project) -> Observations:
        network = f"{project.directory.name}-edge"
        project.write("compose.yaml", front.replace("NETWORK", network))
        project.write("site.conf", site)
        project.up()
        for name, cell in zip(("blog", "wiki"), compare.diegod.site.cells, strict=True):
            text = app.replace("NETWORK", network).replace("NAME", name).replace("CELL", cell)
            beside(project, name).write("compose.yaml", text)
            beside(project, name).up()
        blog, wiki_db = beside(project, "blog"), address_of(beside(project, "wiki"), "db")
        return {
            "blog": project.await_page(18070, "/blog"),
            "wiki": project.await_page(18070, "/wiki"),
            "by its container": project.await_page(18070, f"/{blog.directory.name}-blog-1"),
            "between the apps": blog.await_output("blog", "wget -qO- wiki:8000"),
            "a service outside the network": project.get(18070, "/db"),
            "its address": blog.shell("blog", f"timeout 5 wget -qO- {wiki_db}:8000 || echo failed"),
            "from such a service": blog.shell("db", "timeout 5 wget -qO- wiki:8000 || echo failed"),
        }

    blog, wiki = "data of blog", "data of wiki"
    expected = {"blog": blog, "wiki": wiki, "by its container": blog, "between the apps": wiki}
    closed = dict.fromkeys(("its address", "from such a service"), "failed")
    compare(scenario, expected | closed | {"a service outside the network": None})


def test_projects_reach_neither_the_short_names_nor_the_image_ports_of_others(
    compare: Comparison,
) -> None:
    """Production is open, as after an upgrade. Staging has the same file, but no `store` runs."""
    file = """
        services:
          worker: {image: "shell:1"}
          store: {image: "web:1", expose: [80]}
          cache: {image: "web:1", networks: [back]}
        networks: {back: {internal: true}}
    """

    def scenario(production: Project) -> Observations:
        staging, domain = beside(production, "staging"), production.directory.name
        for each in (production, staging):
            each.write("compose.yaml", file)
        production.up()
        staging.run("up", "-d", "worker")

        def fetch(host: str) -> str:
            return staging.shell("worker", f"timeout 5 wget -qO- {host} || echo failed")

        found = {"a new project": fetch(address_of(production, "store"))}
        if production.engine is compare.diegod:
            compare.diegod.site.run("domain", "isolate", domain, "--off")
            staging.await_output("worker", f"wget -qO- store.{domain}.internal")
        found |= {host: fetch(host) for host in ("store", "store.internal", "cache")}
        found["an image's port"] = fetch(address_of(production, "cache"))
        if production.engine is compare.diegod:
            compare.diegod.site.run("domain", "allow", staging.directory.name, f"{domain}/cache")
            staging.await_output("worker", f"wget -qO- cache.{domain}.internal")
        return found

    failing = ("a new project", "store", "store.internal", "cache", "an image's port")
    compare(scenario, dict.fromkeys(failing, "failed"))


def test_the_implicit_names_resolve_forwards_and_in_reverse(compare: Comparison) -> None:
    file = """
        services:
          a: {image: "web:1", deploy: {replicas: 2}}
          b: {image: "shell:1"}
    """

    def scenario(project: Project) -> Observations:
        project.write("compose.yaml", file)
        project.up()
        name, second = project.directory.name, ("exec", "-T", "--index", "2", "a", "hostname")
        hostname, address = project.run(*second).strip(), project.run(*second, "-i").split()[0]

        def lookup(text: str) -> str:
            return project.await_output("b", f"{LOOKUP}; lookup {text}").rstrip(".")

        return {
            "container": lookup(f"{name}-a-2.") == address,
            "host name": lookup(f"{hostname}.") == address,
            "reverse": lookup(address).replace(name, "PROJECT"),
            "reverse and back": lookup(f"{lookup(address)}.") == address,
            "with the network": project.await_output("b", f"wget -qO- a.{name}_default"),
            "page": project.await_output("b", f"wget -qO- {name}-a-1"),
        }

    expected = dict.fromkeys(("container", "host name", "reverse and back"), True)
    pages = {"with the network": PAGE, "page": PAGE}
    compare(scenario, {**expected, **pages, "reverse": "PROJECT-a-2.PROJECT_default"})


def test_a_server_can_allow_clients_by_resolving_their_name(compare: Comparison) -> None:
    """`tasks.NAME` exists only in Swarm, and outside Swarm `dnsrr` is what Docker always does."""
    file = """
        services:
          caller: {image: "shell:1", deploy: {replicas: 2, endpoint_mode: dnsrr}}
          guard: {image: "shell:1"}
    """

    def scenario(project: Project) -> Observations:
        project.write("compose.yaml", file)
        project.up()
        both = f'{LOOKUP}; [ "$(lookup caller. | wc -l)" = 2 ] && lookup caller.'
        addresses = project.await_output("guard", both).split()
        rules = "".join(f"A:{each}\n" for each in addresses) + "D:*\n"
        project.write("allow", rules)
        text = file.replace('guard: {image: "shell:1"}', "guard: " + _GUARD)
        project.write("compose.yaml", text)
        project.up()
        tasks = project.shell("guard", f"{LOOKUP}; lookup tasks.caller.").split()
        return {
            "caller": project.await_output("caller", "wget -qO- guard"),
            "others": project.shell("guard", "wget -qO- guard 2>&1 | grep -o 403"),
            "tasks": tasks == addresses,
        }

    compare(scenario, {"caller": PAGE, "others": "403", "tasks": False}, {"tasks": True})


_GUARD = (
    "{image: 'shell:1', command: ['httpd -f -h /www -c /allow'], volumes: ['./allow:/allow:ro']}"
)


def test_a_renamed_directory_does_not_start_without_its_data(compare: Comparison) -> None:
    def scenario(project: Project) -> Observations:
        file = "services: {db: {image: 'shell:1', volumes: ['./data:/data']}}\n"
        project.write("compose.yaml", file)
        project.up()
        project.shell("db", "echo saved > /data/row")
        project.run("down")
        moved = beside(project, "moved")
        project.directory.rename(moved.directory)
        first = moved.attempt("up", "-d")
        if hint := re.search(r"has in volume .* add `(name: \S+)`", first.err):
            moved.write("compose.yaml", file + hint[1])
            moved.up()
        return {"first status": first.status, "row": moved.shell("db", "cat /data/row")}

    compare(scenario, {"first status": 0, "row": "saved"}, {"first status": 2})


def test_an_unrelated_project_can_have_the_same_data_path(compare: Comparison) -> None:
    def scenario(project: Project) -> Observations:
        file = "services: {db: {image: 'shell:1', volumes: ['./data:/data']}}\n"
        project.write("compose.yaml", file)
        project.up()
        project.shell("db", "echo saved > /data/row")
        project.run("down")
        project.directory.rename(project.directory.with_name(f"{project.directory.name}archived"))
        other = beside(project, "other")
        other.write("compose.yaml", file)
        other.up()
        files = other.shell("db", "ls /data")
        other.run("down")
        return {"files": files}

    compare(scenario, {"files": ""})


def test_up_ps_and_ls_use_compose_terminology(compare: Comparison) -> None:
    def scenario(project: Project) -> Observations:
        project.write("compose.yaml", "services: {a: {image: 'web:1'}, b: {image: 'database:1'}}")
        said = project.attempt("up", "-d").succeeded().err
        project.write("compose.yaml", "services: {a: {image: 'shell:1'}, b: {image: 'database:1'}}")
        said += project.attempt("up", "-d").succeeded().err
        listed = [each.split() for each in project.run("ls").splitlines()]
        return {
            "internals": re.findall("guid|revision|CLAIMED|RUNNING|layer|ulling", said),
            "ps": "a-1 " in project.run("ps"),
            "ls": [row[1] for row in listed if row[0] == project.directory.name],
        }

    compare(scenario, {"internals": [], "ps": True, "ls": ["running(2)"]})
