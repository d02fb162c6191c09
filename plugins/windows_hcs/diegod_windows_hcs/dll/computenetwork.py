"""Wraps computenetwork.dll, the Host Compute Network service, which assigns container addresses."""

import ctypes
import json
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from diegod.contracts.backend import BackendError, PortSpec
from diegod_windows_hcs import networks
from diegod_windows_hcs.dll.library import (
    ALLOCATED_TEXT,
    HANDLE,
    HRESULT,
    TEXT,
    Guid,
    check,
    consume_text,
    load,
    to_json,
)
from diegod_windows_hcs.results import ABSENT, HostServiceError

_POINTER = ctypes.c_void_p

_dll = load(
    "computenetwork.dll",
    {
        "HcnEnumerateNetworks": (HRESULT, [TEXT, _POINTER, _POINTER]),
        "HcnOpenNetwork": (HRESULT, [_POINTER, _POINTER, _POINTER]),
        "HcnCloseNetwork": (HRESULT, [HANDLE]),
        "HcnCreateNamespace": (HRESULT, [_POINTER, TEXT, _POINTER, _POINTER]),
        "HcnQueryNamespaceProperties": (HRESULT, [HANDLE, TEXT, _POINTER, _POINTER]),
        "HcnModifyNamespace": (HRESULT, [HANDLE, TEXT, _POINTER]),
        "HcnDeleteNamespace": (HRESULT, [_POINTER, _POINTER]),
        "HcnCloseNamespace": (HRESULT, [HANDLE]),
        "HcnCreateEndpoint": (HRESULT, [HANDLE, _POINTER, TEXT, _POINTER, _POINTER]),
        "HcnQueryEndpointProperties": (HRESULT, [HANDLE, TEXT, _POINTER, _POINTER]),
        "HcnDeleteEndpoint": (HRESULT, [_POINTER, _POINTER]),
        "HcnCloseEndpoint": (HRESULT, [HANDLE]),
    },
)
_ole32 = load("ole32.dll", {"CoTaskMemFree": (None, [_POINTER])})


def _call(what: str, function: Callable[..., int], *arguments: Any) -> None:
    """Call a service function, whose last argument receives the error record."""
    why = ALLOCATED_TEXT()
    code = function(*arguments, ctypes.byref(why))
    check(what, code, consume_text(why, _ole32.CoTaskMemFree))


def network(name: str) -> str:
    """Return the ID of the host network with this name."""
    found = ALLOCATED_TEXT()
    query = to_json(networks.query(Name=name))
    _call("listing the host's networks", _dll.HcnEnumerateNetworks, query, ctypes.byref(found))
    ids = json.loads(consume_text(found, _ole32.CoTaskMemFree) or "[]")
    if not ids:
        raise BackendError(
            f"container network {name} does not exist on this host. Create it with"
            f" New-HnsNetwork -Type NAT -Name {name} (from the HNS module; Docker and containerd"
            " also create one), or set backends.windows_hcs.network to another network"
        )
    return str(ids[0])


def attach(
    system_id: str,
    network_id: str,
    ports: Sequence[PortSpec],
    record: Callable[[networks.NetworkIds], None],
) -> str:
    """Create a new container's namespace, endpoint and port mappings, and return its address.

    `record` gets the GUIDs as soon as Windows reports each, so that `detach` can find them.
    """
    ids = networks.requested_ids(system_id)
    within, opened, endpoint = HANDLE(), HANDLE(), HANDLE()
    try:
        _call(
            "creating a network namespace",
            _dll.HcnCreateNamespace,
            ctypes.byref(Guid.of(ids.namespace)),
            to_json(networks.namespace()),
            ctypes.byref(within),
        )
        properties = _properties(
            "querying the network namespace", _dll.HcnQueryNamespaceProperties, within
        )
        ids = ids._replace(namespace=networks.reported_id(properties, ids.namespace))
        record(ids)
        _call(
            f"opening network {network_id}",
            _dll.HcnOpenNetwork,
            ctypes.byref(Guid.of(network_id)),
            ctypes.byref(opened),
        )
        _call(
            "creating the endpoint and its port mappings",
            _dll.HcnCreateEndpoint,
            opened,
            ctypes.byref(Guid.of(ids.endpoint)),
            to_json(networks.endpoint(system_id, network_id, ports)),
            ctypes.byref(endpoint),
        )
        properties = _properties("querying the endpoint", _dll.HcnQueryEndpointProperties, endpoint)
        ids = ids._replace(endpoint=networks.reported_id(properties, ids.endpoint))
        record(ids)
        joining = to_json(networks.joining(ids.endpoint))
        _call("joining the network", _dll.HcnModifyNamespace, within, joining)
        return networks.address(properties)
    finally:
        for close, handle in (
            (_dll.HcnCloseEndpoint, endpoint),
            (_dll.HcnCloseNetwork, opened),
            (_dll.HcnCloseNamespace, within),
        ):
            if handle:
                close(handle)


def _properties(what: str, function: Callable[..., int], handle: HANDLE) -> Mapping[str, Any]:
    result = ALLOCATED_TEXT()
    query = to_json(networks.query())
    _call(what, function, handle, query, ctypes.byref(result))
    properties: Mapping[str, Any] = json.loads(consume_text(result, _ole32.CoTaskMemFree) or "{}")
    return properties


def detach(ids: networks.NetworkIds) -> None:
    """Remove the resources that `attach` created, even if it did not finish."""
    for what, delete, number in (
        ("the endpoint", _dll.HcnDeleteEndpoint, ids.endpoint),
        ("the network namespace", _dll.HcnDeleteNamespace, ids.namespace),
    ):
        try:
            _call(f"removing {what}", delete, ctypes.byref(Guid.of(number)))
        except HostServiceError as error:
            if error.code not in ABSENT:
                raise
