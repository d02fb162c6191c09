"""Reads real sockets from the kernel."""

import socket
import sys

import pytest

from diegod.process.listeners import round_trips


@pytest.mark.skipif(sys.platform != "linux", reason="needs sock_diag")
def test_round_trips_cover_only_the_connections_to_the_port():
    with socket.create_server(("127.0.0.1", 0)) as server:
        address = server.getsockname()
        assert round_trips(address[1]) == {}
        with socket.create_connection(address, source_address=("127.0.0.2", 0)), server.accept()[0]:
            found = round_trips(address[1])
    [(recent_s, shortest_s)] = found.pop("127.0.0.2")
    assert 0 < shortest_s <= recent_s < 1
    assert not found
