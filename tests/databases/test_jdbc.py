"""Spring Boot and Hibernate connect to MariaDB with a binding's variables, with each driver."""

import shutil
import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from diegod.deploy.apps.preparation import prepare_push
from diegod.deploy.apps.targets import PushTarget
from diegod.engines.registry import engine_named
from diegod.specs.apps.bindings import BindingRequest
from diegod.specs.databases.binding_values import binding_values
from diegod.v1.app_pb2 import AppConfig
from tests.databases.desktop import connected
from tests.push.cache import CACHE, run_once

pytestmark = [
    pytest.mark.timeout(1800),
    pytest.mark.skipif(not all(map(shutil.which, ("mvn", "javac"))), reason="needs Maven"),
]

SOURCE = Path(__file__).with_name("jdbc") / "Shop.java"
JPA = "org.springframework.boot:spring-boot-starter-data-jpa:3.5.6"
MYSQL, MARIADB = "com.mysql:mysql-connector-j:9.4.0", "org.mariadb.jdbc:mariadb-java-client:3.5.6"
POM = """<project><modelVersion>4.0.0</modelVersion>
<groupId>example</groupId><artifactId>shop</artifactId><version>1</version>
<dependencies><dependency>
<groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version>
</dependency></dependencies></project>"""


def _download(artifact, directory):
    with TemporaryDirectory() as scratch:
        Path(scratch, "pom.xml").write_text(POM.format(*artifact.split(":")))
        copy = ("dependency:copy-dependencies", f"-DoutputDirectory={directory}")
        repository = f"-Dmaven.repo.local={CACHE}/jdbc/repository"
        subprocess.run(["mvn", "-q", "-B", repository, *copy], cwd=scratch, check=True)


def libraries(artifact):
    directory = CACHE / "jdbc" / artifact.replace(":", "_")
    run_once(_download, artifact, str(directory))
    return f"{directory}/*"


def bound_variables(directory, declared, url):
    """Return the variables that a push gives an app whose pom.xml has this driver."""
    (directory / "Dockerfile").write_text("FROM scratch\n")
    (directory / "pom.xml").write_text(POM.format(*declared.split(":")))
    request = BindingRequest("shop", engine=engine_named("mariadb"))
    push = prepare_push(PushTarget("shop", directory), None, AppConfig(), (), bindings=[request])
    values = binding_values(url, "DATABASE_URL")
    return {x.environment_variable: values[x.key] for x in push.config.secrets if x.key in values}


def test_hibernate_connects_with_each_driver(db, tmp_path):
    subprocess.run(["javac", "-cp", libraries(JPA), "-d", tmp_path, SOURCE], check=True)
    db.run("create", "shop", "--engine", "mariadb", "-m", "192")
    undetected = {"SPRING_DATASOURCE_DRIVERCLASSNAME": "org.mariadb.jdbc.Driver"}
    with connected(db, "shop") as url:
        for declared, driver, own in (
            (MYSQL, MYSQL, {}),
            (MARIADB, MARIADB, {}),
            (JPA, MARIADB, undetected),
        ):
            variables = bound_variables(tmp_path, declared, url) | own
            variables["SPRING_JPA_HIBERNATE_DDLAUTO"] = "create-drop"
            path = f"{tmp_path}:{libraries(JPA)}:{libraries(driver)}"
            command = [shutil.which("java"), "-cp", path, "shop.Shop"]
            done = subprocess.run(command, env=variables, capture_output=True, text=True)
            assert "intact: true" in done.stdout, done.stdout + done.stderr
