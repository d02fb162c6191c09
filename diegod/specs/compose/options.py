"""The command-line options that select a Compose project and its services. Pure."""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass


@dataclass(frozen=True)
class ComposeOptions:
    """Each field has the meaning of the `docker compose` flag. An empty field uses the default."""

    #: `-f`. Default: `COMPOSE_FILE`, or the nearest compose.yaml and its override file.
    files: Sequence[str] = ()
    #: `-p`. Default: `COMPOSE_PROJECT_NAME`, `name:`, or the name of the project directory.
    project_name: str = ""
    #: `--project-directory`. Default: the directory of the first file.
    project_directory: str = ""
    #: `--profile`. Default: `COMPOSE_PROFILES`.
    profiles: Sequence[str] = ()
    #: `--env-file`. Default: `COMPOSE_ENV_FILES`, or `.env`.
    env_files: Sequence[str] = ()
    #: The SERVICE arguments, which activate their profiles. Default: all active services.
    services: Sequence[str] = ()
    #: False for `--no-deps`: the selected services do not bring their dependencies.
    with_dependencies: bool = True
    #: The start of a suggested command. It has no flag in Docker Compose.
    cli: str = "diegod"

    @property
    def command(self) -> str:
        """`diegod compose` with the flags that select this project, for a hint."""
        flags = (
            *(("-f", each) for each in self.files),
            ("-p", self.project_name),
            ("--project-directory", self.project_directory),
            *(("--profile", each) for each in self.profiles),
            *(("--env-file", each) for each in self.env_files),
        )
        return f"{self.cli} {shlex.join(['compose', *(word for e in flags if e[1] for word in e)])}"
