"""Builds a cell's image store from its settings, and fetches registry logins from the BBS."""

from pathlib import Path

from diegod.cellruntime.images.image import ImageFault
from diegod.cellruntime.images.image_copies import ImageCopies
from diegod.cellruntime.images.logins import Login, Logins, no_logins
from diegod.cellruntime.images.peers import PeerCells
from diegod.cellruntime.images.pull import PullLimits
from diegod.cellruntime.images.refusals import ImageAttemptError
from diegod.cellruntime.images.settings import ImageSettings
from diegod.cellruntime.images.store import ImageStore
from diegod.cellruntime.interfaces import RunBlocking
from diegod.config.schema import Settings
from diegod.models.cluster.disk_reserves import pull_reserve_bytes
from diegod.models.errors import DomainError
from diegod.process.live_value import LiveValue
from diegod.rpc.ring import RingClient
from diegod.world import Clock


def make_images(
    settings: Settings,
    data: Path,
    clock: Clock,
    run_blocking: RunBlocking,
    logins: Logins = no_logins,
    copies: ImageCopies | None = None,
    peers: PeerCells | None = None,
    live: LiveValue[Settings] | None = None,
) -> ImageStore:
    """Create the image store. `data` is the cell's data directory."""
    images = settings.cell.images
    given = ImageSettings(
        images.cache_gb,
        images.mirrors,
        images.insecure,
        images.ca_dir,
        images.credential_helpers,
        images.credential_store,
    )

    def update_registries(new: Settings) -> None:
        given.mirrors, given.insecure = new.cell.images.mirrors, new.cell.images.insecure

    if live is not None:
        live.on_change(update_registries)
    limits = PullLimits(free_bytes_min=pull_reserve_bytes(settings.cell.min_free_disk_mb))
    return ImageStore(
        data / "images",
        given,
        clock,
        run_blocking,
        logins,
        limits=limits,
        copies=copies,
        peers=peers,
    )


def logins_of(bbs: RingClient) -> Logins:
    """Return a registry login lookup. It caches nothing, so changes apply immediately."""

    async def login(host: str) -> Login | None:
        try:
            found = await bbs.read_login(host)
        except DomainError as error:
            why = f"cannot get the registry login for {host} from the BBS: {error.message}"
            raise ImageAttemptError(ImageFault.UNREACHABLE, why, is_transient=True) from None
        return Login(found.user, found.password) if found.user else None

    return login
