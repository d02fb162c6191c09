"""Minimal SQL clients for a socket that was opened in a machine's network namespace."""

import socket
import struct
import uuid
from abc import ABC, abstractmethod

_PROTOCOL_3 = 196608
_END = "end of result"


class SqlError(Exception):
    pass


class Connection(ABC):
    def __init__(self, connected: socket.socket) -> None:
        self._socket = connected
        self._input = connected.makefile("rb")
        self.writer = ""

    def close(self) -> None:
        self._input.close()

    @abstractmethod
    def start(self) -> None:
        """Start the session, and set `writer`."""

    @abstractmethod
    def query(self, sql: str) -> list[str]:
        """Return the first column of each row, after the statements have been committed."""

    def insert(self, number: int) -> None:
        self.query(f"insert into writes values ({number}, '{uuid.uuid4().hex * 4}')")


class PostgresConnection(Connection):
    def start(self) -> None:
        options = b"user\0postgres\0\0"
        self._socket.sendall(struct.pack("!II", 8 + len(options), _PROTOCOL_3) + options)
        self._result()
        [self.writer] = self.query("show cluster_name")

    def query(self, sql: str) -> list[str]:
        text = sql.encode() + b"\0"
        self._socket.sendall(struct.pack("!cI", b"Q", 4 + len(text)) + text)
        return self._result()

    def _result(self) -> list[str]:
        rows: list[str] = []
        while True:
            kind, size = struct.unpack("!cI", self._read(5))
            body = self._read(size - 4)
            if kind == b"Z":
                return rows
            if kind == b"E":
                raise SqlError(body.replace(b"\0", b" ").decode())
            if kind == b"D":
                _, length = struct.unpack_from("!Hi", body)
                rows.append(body[6 : 6 + length].decode())

    def _read(self, size: int) -> bytes:
        data = self._input.read(size)
        if len(data) < size:
            raise SqlError("PostgreSQL closed the connection")
        return data


class SqliteConnection(Connection):
    """The server prints the writer's id and runs `sqlite3 -bail`, which exits on any error."""

    _PRINT = ".print"

    def start(self) -> None:
        self.writer, _ = self.query("pragma busy_timeout = 60000; pragma synchronous = full")

    def query(self, sql: str) -> list[str]:
        self._socket.sendall(f"{sql};\n{self._PRINT} {_END}\n".encode())
        rows: list[str] = []
        for line in self._input:
            if (row := line.decode().rstrip("\n")) == _END:
                return rows
            rows.append(row)
        raise SqlError(f"the client exited: {rows[-2:]}")


class PsqlConnection(SqliteConnection):
    """The server runs psql, which exits on any error."""

    _PRINT = "\\echo"

    def start(self) -> None:
        [self.writer] = self.query("select inet_server_addr(), pg_postmaster_start_time()")
