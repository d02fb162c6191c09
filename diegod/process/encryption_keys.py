"""Loads the encryption keys that the settings name, and reports missing ones."""

from collections.abc import Iterable, Mapping
from pathlib import Path

from diegod.config.schema import Settings
from diegod.process.statuses import PERMANENT_FAILURE, StartError
from diegod.security.at_rest import Keyring, KeysUnusable, load_keyring

#: The path of each key by its name, as in `[bbs.encryption.keys]`.
KeyFiles = Mapping[str, str]


def load_configured_keyring(settings: Settings) -> Keyring:
    """Load the configured keys. Raise StartError with one line for each unusable key."""
    encryption = settings.bbs.encryption
    try:
        return keyring_from(encryption.keys, encryption.active_key)
    except KeysUnusable as error:
        raise StartError(error.message, PERMANENT_FAILURE) from None


def keyring_from(files: KeyFiles, active: str = "") -> Keyring:
    """Load these keys, or raise KeysUnusable. Without `active`, the keyring can only decrypt."""
    return load_keyring(active, {name: Path(path) for name, path in files.items()})


def describe_missing_keys(needed: Iterable[str], files: KeyFiles) -> str:
    """Return a message that lists the keys that a backup needs but the settings lack, or ""."""
    missing = [f'"{name}"' for name in needed if name not in files]
    if not missing:
        return ""
    keys = "the key" if len(missing) == 1 else "the keys"
    return (
        f"it is encrypted with {keys} {', '.join(missing)}, missing from [bbs.encryption.keys]. "
        "Add it there, with the path of your copy of the key file"
    )
