"""Runs in front of MinIO. Each file in /faults fails one download whose path contains its text.

The file's name starts with the fault: 429, or cut for a connection that closes within the body.
/connections gets a line for each connection that downloads WAL.
"""

import ssl
from contextlib import suppress
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path


class Proxy(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True  # a restore sends a request for each of 1,000 files
    has_read_wal = False

    def take_fault(self):
        for file in sorted(Path("/faults").iterdir()) if self.command == "GET" else ():
            if file.read_text().strip() in self.path.partition("?")[0]:
                with suppress(FileNotFoundError):  # another connection has taken it
                    file.unlink()
                    return file.name[:3]
        return ""

    def forward(self):
        if self.command == "GET" and self.path.endswith(".zst") and not self.has_read_wal:
            self.has_read_wal = True
            with Path("/connections").open("a") as file:
                file.write(f"{self.path}\n")
        if (fault := self.take_fault()) == "429":
            self.send_error(429)
            return
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        minio = HTTPConnection("127.0.0.1", 9001)
        minio.request(self.command, self.path, body, dict(self.headers))
        response = minio.getresponse()
        content = response.read()
        self.send_response_only(response.status)
        for name, value in response.getheaders():
            is_chunked = name.lower() == "transfer-encoding"
            self.send_header(*(("content-length", len(content)) if is_chunked else (name, value)))
        self.end_headers()
        self.wfile.write(content[: len(content) // 2] if fault else content)
        self.close_connection |= bool(fault)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = forward  # noqa: N815


if __name__ == "__main__":
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("/keys/public.crt", "/keys/private.key")
    server = ThreadingHTTPServer(("", 9000), Proxy)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    server.serve_forever()
