"""A web server for `diegod push`. With BUG = True, a request for /cart makes it crash."""

import os
import socket

BUG = False
PRICES = {"/": 3}


def price_of(path):
    return PRICES[path] if BUG else PRICES.get(path, 0)


server = socket.create_server(("", int(os.environ["PORT"])))
print(f"serving <b>{os.environ.get('GREETING', 'prices')}</b>", flush=True)
while True:
    connection, _ = server.accept()
    with connection:
        try:
            words = connection.recv(4096).decode().split()
        except OSError:
            continue
        if words:
            print(words[0], words[1], flush=True)
            connection.sendall(f"HTTP/1.0 200 OK\r\n\r\n{price_of(words[1])}".encode())
