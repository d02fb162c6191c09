"""The backend forwards its former method names, with their keywords, to the current ones."""

from pathlib import Path
from unittest.mock import AsyncMock

import pytest
from diegod.contracts.backend import Owner

from diegod_runc.backend import RuncBackend


@pytest.mark.parametrize(
    ("former", "current", "keywords"),
    [
        ("guard", "repair_host", ["tell"]),
        ("lead_datagrams", "set_udp_forwarding", ["ports"]),
        ("lead_to_services", "configure_service_routing", ["ports"]),
        ("run_beside", "start_exec", ["handle", "argv", "env", "streams"]),
    ],
)
async def test_former_method_name_calls_the_current_method(
    tmp_path: Path, former: str, current: str, keywords: list[str]
) -> None:
    backend, method = RuncBackend(Owner("c", "cell-1"), tmp_path, {}), AsyncMock()
    setattr(backend, current, method)
    await getattr(backend, former)(**{name: name for name in keywords})
    method.assert_awaited_once_with(*keywords)
