"""The connection to the socket through which conmon receives a container's input."""

import socket

from diegod.oci.standard_input import connect_to_path


async def test_socket_path_can_exceed_the_length_limit_of_a_socket_address(tmp_path, monkeypatch):
    (directory := tmp_path / ("d" * 120)).mkdir()
    monkeypatch.chdir(directory)
    with socket.socket(socket.AF_UNIX) as server, socket.socket(socket.AF_UNIX) as client:
        server.bind("attach")
        server.listen()
        client.setblocking(False)
        await connect_to_path(client, directory / "attach")
        assert client.getpeername() == "attach"
