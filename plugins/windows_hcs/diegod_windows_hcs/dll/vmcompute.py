"""Wraps vmcompute.dll, which manages the layers of a container's drive.

A container writes to its own layer, a virtual disk on top of its image's directories. Docker and
containerd create their layers with the same functions, in the same order.
"""

import ctypes
import threading
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from diegod_windows_hcs.dll.library import HRESULT, TEXT, Guid, check, load
from diegod_windows_hcs.documents import Layer, Storage
from diegod_windows_hcs.results import DISK_NOT_READY, HostServiceError
from diegod_windows_hcs.waiting import pause

_POINTER = ctypes.c_void_p
_FILTER_DRIVER = 1
_PATH_CHARS = 260
#: As in hcsshim: parallel calls of PrepareLayer time out, and under load a disk may not be ready.
_preparing = threading.Lock()
_MOUNT_TRIES, _MOUNT_PAUSE_S = 5, 0.1


class _Driver(ctypes.Structure):
    _fields_ = (("flavour", ctypes.c_int32), ("home", TEXT))


class _Descriptor(ctypes.Structure):
    _fields_ = (("id", Guid), ("flags", ctypes.c_uint32), ("path", TEXT))


_dll = load(
    "vmcompute.dll",
    {
        "NameToGuid": (HRESULT, [TEXT, _POINTER]),
        "CreateSandboxLayer": (HRESULT, [_POINTER, TEXT, _POINTER, _POINTER, ctypes.c_size_t]),
        "ActivateLayer": (HRESULT, [_POINTER, TEXT]),
        "PrepareLayer": (HRESULT, [_POINTER, TEXT, _POINTER, ctypes.c_size_t]),
        "GetLayerMountPath": (HRESULT, [_POINTER, TEXT, _POINTER, _POINTER]),
        "UnprepareLayer": (HRESULT, [_POINTER, TEXT]),
        "DeactivateLayer": (HRESULT, [_POINTER, TEXT]),
        "DestroyLayer": (HRESULT, [_POINTER, TEXT]),
    },
)


def _call(what: str, function: Any, path: Path, *arguments: Any) -> None:
    driver = _Driver(_FILTER_DRIVER, "")
    check(f"{what} {path}", function(ctypes.byref(driver), str(path), *arguments))


def _descriptors(directories: Sequence[Path]) -> Any:
    descriptors = (_Descriptor * len(directories))()
    for each, directory in zip(descriptors, directories, strict=True):
        check(
            f"identifying layer {directory}", _dll.NameToGuid(directory.name, ctypes.byref(each.id))
        )
        each.path = str(directory)
    return descriptors


def mount(layer: Path, directories: Sequence[Path]) -> Storage:
    """Create the container's writable layer on top of the image's layers, and mount them all."""
    below = _descriptors(directories)
    _call("creating layer", _dll.CreateSandboxLayer, layer, None, below, len(below))
    for tries_left in reversed(range(_MOUNT_TRIES)):
        try:
            _activate_and_prepare(layer, below)
            break
        except HostServiceError as error:
            if error.code not in DISK_NOT_READY or not tries_left:
                raise
        pause(_MOUNT_PAUSE_S)
    length, text = ctypes.c_size_t(_PATH_CHARS), ctypes.create_unicode_buffer(_PATH_CHARS)
    _call("finding layer", _dll.GetLayerMountPath, layer, ctypes.byref(length), text)
    volume = text.value if text.value.endswith("\\") else text.value + "\\"
    layers = [
        Layer(each.id.text, str(directory))
        for each, directory in zip(below, directories, strict=True)
    ]
    return Storage(volume, layers)


def _activate_and_prepare(layer: Path, below: Any) -> None:
    _call("activating layer", _dll.ActivateLayer, layer)
    try:
        with _preparing:
            _call("mounting layer", _dll.PrepareLayer, layer, below, len(below))
    except HostServiceError:
        with suppress(HostServiceError):  # the first error is the one to report
            _call("deactivating layer", _dll.DeactivateLayer, layer)
        raise


def remove(layer: Path) -> None:
    """Unmount and delete the layer that `mount` created, even if it did not finish."""
    if not layer.exists():
        return
    for function in (_dll.UnprepareLayer, _dll.DeactivateLayer):
        # Probably not mounted. Otherwise DestroyLayer reports the error.
        with suppress(HostServiceError):
            _call("unmounting layer", function, layer)
    _call("deleting layer", _dll.DestroyLayer, layer)
