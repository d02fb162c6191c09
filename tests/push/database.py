"""A PostgreSQL server in the test cluster. The secret db/url has its address."""

from collections.abc import Iterator
from contextlib import contextmanager

from tests.push.cluster import PushCluster

DATABASE_URL = ("--secret", "db/url=DATABASE_URL")
JDBC = (
    *("-e", "SPRING_DATASOURCE_URL=jdbc:postgresql://db/postgres"),
    *("-e", "SPRING_DATASOURCE_USERNAME=postgres", "-e", "SPRING_DATASOURCE_PASSWORD=db-password"),
)
_POSTGRES = (
    "echo db-password >/tmp/password; initdb --pwfile /tmp/password;"
    "echo host all all all scram-sha-256 >>$PGDATA/pg_hba.conf; exec postgres"
)


@contextmanager
def running_database(cluster: PushCluster) -> Iterator[None]:
    cluster.run(
        *("lrp", "run", "db", "--image", "postgres:15", "-m", "256", "-u", "postgres"),
        *("--port", "5432", "--check", "tcp:5432", "--", "sh", "-ec", _POSTGRES),
    )
    cluster.run(
        "secret", "set", "db", "url=-", given=b"postgres://postgres:db-password@db/postgres"
    )
    yield
    cluster.run("lrp", "rm", "db")
