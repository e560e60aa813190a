"""A light S3 client: requests are signed beforehand, and one thread keeps many connections busy."""

import hashlib
import hmac
import selectors
import socket
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from urllib.parse import quote

REGION = "us-east-1"
RECEIVE_BYTES = 1 << 20
TIMEOUT_SECONDS = 600


@dataclass(frozen=True)
class Endpoint:
    host: str
    port: int
    access_key: str
    secret_key: str

    def sign(
        self,
        method: str,
        path: str,
        query: Mapping[str, str] | None = None,
        body: bytes = b"",
    ) -> bytes:
        """A whole HTTP request with a version 4 signature. The body is not signed."""
        stamp = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        scope = f"{stamp[:8]}/{REGION}/s3/aws4_request"
        headers = {
            "host": f"{self.host}:{self.port}",
            "x-amz-content-sha256": "UNSIGNED-PAYLOAD",
            "x-amz-date": stamp,
        }
        names = ";".join(headers)
        lines = [f"{name}:{value}" for name, value in headers.items()]
        arguments = "&".join(
            f"{name}={quote(value, safe='')}"
            for name, value in sorted((query or {}).items())
        )
        canonical = "\n".join(
            [method, quote(path), arguments, *lines, "", names, "UNSIGNED-PAYLOAD"]
        )
        signed = "\n".join(
            [
                "AWS4-HMAC-SHA256",
                stamp,
                scope,
                hashlib.sha256(canonical.encode()).hexdigest(),
            ]
        )
        key = f"AWS4{self.secret_key}".encode()
        for part in [*scope.split("/"), signed]:
            key = hmac.digest(key, part.encode(), "sha256")
        credentials = f"Credential={self.access_key}/{scope}, SignedHeaders={names}, Signature={key.hex()}"
        target = quote(path) + (f"?{arguments}" if arguments else "")
        lines += [
            f"authorization:AWS4-HMAC-SHA256 {credentials}",
            f"content-length:{len(body)}",
        ]
        return (
            "\r\n".join([f"{method} {target} HTTP/1.1", *lines, "", ""]).encode() + body
        )


class Connection:
    """A connection with at most one request in flight."""

    def __init__(self, endpoint: Endpoint) -> None:
        self.socket = socket.create_connection(
            (endpoint.host, endpoint.port), TIMEOUT_SECONDS
        )
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.received = bytearray()
        # The status line and the headers of the last response, in lower case.
        self.head = b""

    def receive(self) -> bytes | None:
        """Reads once. Returns the body when the response is complete, and raises if it is not a success."""
        if not (data := self.socket.recv(RECEIVE_BYTES)):
            raise ConnectionError("the gateway has closed the connection")
        self.received += data
        if (head_end := self.received.find(b"\r\n\r\n")) < 0:
            return None
        head, start = self.received[:head_end].lower(), head_end + 4
        if b"transfer-encoding: chunked" in head:
            if not self.received.endswith(b"\r\n0\r\n\r\n"):
                return None
            body = b"".join(chunks(bytes(self.received), start))
        else:
            length = head.partition(b"content-length:")[2].partition(b"\r")[0]
            if len(self.received) < start + int(length or 0):
                return None
            body = bytes(self.received[start:])
        self.received.clear()
        self.head = bytes(head)
        if not head.startswith(b"http/1.1 2"):
            raise RuntimeError(
                f"the gateway replies {bytes(head.splitlines()[0])!r}: {body!r}"
            )
        return body

    def ask(self, request: bytes) -> bytes:
        self.socket.sendall(request)
        while (body := self.receive()) is None:
            pass
        return body


def chunks(data: bytes, start: int) -> Iterator[bytes]:
    while length := int(data[start : (end := data.index(b"\r\n", start))], 16):
        yield data[end + 2 : end + 2 + length]
        start = end + 4 + length


def run(endpoint: Endpoint, requests: Iterator[bytes], connections: int) -> int:
    """Sends all requests, `connections` at a time, and returns their number."""
    done = 0
    with selectors.DefaultSelector() as selector:
        for _, first in zip(range(connections), requests, strict=False):
            connection = Connection(endpoint)
            connection.socket.sendall(first)
            selector.register(connection.socket, selectors.EVENT_READ, connection)
        while selector.get_map():
            if not (ready := selector.select(TIMEOUT_SECONDS)):
                raise TimeoutError("the gateway does not respond")
            for key, _ in ready:
                connection = key.data
                if connection.receive() is None:
                    continue
                done += 1
                if (request := next(requests, None)) is None:
                    selector.unregister(connection.socket)
                    connection.socket.close()
                else:
                    connection.socket.sendall(request)
    return done


def list_keys(endpoint: Endpoint, bucket: str) -> list[bytes]:
    """All keys of a bucket, in pages of 1000."""
    connection = Connection(endpoint)
    keys: list[bytes] = []
    with connection.socket:
        while True:
            page = connection.ask(
                endpoint.sign(
                    "GET", f"/{bucket}", {"marker": keys[-1].decode()} if keys else {}
                )
            )
            keys += [item[: item.index(b"<")] for item in page.split(b"<Key>")[1:]]
            if b"<IsTruncated>true" not in page:
                return keys
