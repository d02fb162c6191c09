"""The connection to the socket through which conmon receives a container's input."""

import socket

from diegod_runc.standard_input import connect_to_path


async def test_the_path_can_exceed_the_limit_of_an_address(tmp_path, monkeypatch):
    (directory := tmp_path / ("d" * 120)).mkdir()
    monkeypatch.chdir(directory)
    with socket.socket(socket.AF_UNIX) as server, socket.socket(socket.AF_UNIX) as client:
        server.bind("attach")
        server.listen()
        client.setblocking(False)
        await connect_to_path(client, directory / "attach")
        assert client.getpeername() == "attach"
