"""The settings that an image defines for its process. `image_defaults.py` applies them. Pure."""

from collections.abc import Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True)
class ImageHealthCheck:
    """HEALTHCHECK of a Dockerfile. `argv` is run in the container; 0 seconds: not given."""

    argv: tuple[str, ...]
    interval_s: float = 0.0
    timeout_s: float = 0.0
    start_period_s: float = 0.0
    retries: int = 0
    start_interval_s: float = 0.0


@dataclass(frozen=True)
class ImageConfig:
    """What the image says of its program; a definition wins over each of them."""

    entry_point: tuple[str, ...] = ()
    arguments: tuple[str, ...] = ()  # CMD
    environment: Mapping[str, str] = field(default_factory=dict)
    working_dir: str = ""
    user: str = ""  # NAME or UID, with :GROUP or :GID; empty: root
    stop_signal: str = ""  # without SIG
    exposed_ports: tuple[int, ...] = ()
    volumes: tuple[str, ...] = ()
    health_check: ImageHealthCheck | None = None


#: Of a root file system that is no image.
NO_IMAGE = ImageConfig()
