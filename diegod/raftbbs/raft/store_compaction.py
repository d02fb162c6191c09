"""Compacts the store: replaces it, within a step, by a copy without free pages.

LMDB never shrinks its file. Deleted data leaves free pages that later writes reuse. Nothing is
written while the copy is made, so it contains the complete state. One rename makes it the store,
and the member then restarts. The member does nothing else during the copy.
"""

import os
import shutil

from diegod.raftbbs.store.environment import DATA_FILE, Environment, StoreFailed
from diegod.world.atomic_files import sync_directory, sync_file

COMPACTION_DIRECTORY = "compact"


def shrink(environment: Environment) -> str:
    """Replace the store file with a compacted copy. Return "", or the error if copying fails.

    After a success, `environment` refers to the old file. After an error, the store is unchanged.
    """
    directory = environment.path / COMPACTION_DIRECTORY
    try:
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(mode=0o700)
        environment.copy(directory)
        copy = directory / DATA_FILE
        copy.chmod(0o600)
        if environment.durable:
            sync_file(copy)
    except (StoreFailed, OSError) as error:
        shutil.rmtree(directory, ignore_errors=True)
        return str(error)
    os.replace(copy, environment.path / DATA_FILE)
    if environment.durable:
        sync_directory(environment.path)
    shutil.rmtree(directory, ignore_errors=True)
    return ""
