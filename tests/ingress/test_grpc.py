"""A gRPC server behind the router."""

import queue
import threading
from collections.abc import Iterator
from contextlib import contextmanager

import grpc
import pytest

from tests.cluster.waiting import until
from tests.ingress.site import Site

pytestmark = pytest.mark.timeout(600)


@contextmanager
def channel_to(site: Site, host: str, *, tls: bool) -> Iterator[grpc.Channel]:
    options = [("grpc.default_authority", host), ("grpc.enable_http_proxy", 0)]
    if tls:
        credentials = grpc.ssl_channel_credentials(site.trusted_pem.read_bytes())
        options.append(("grpc.ssl_target_name_override", host))
        channel = grpc.secure_channel(f"127.0.0.1:{site.https_port}", credentials, options)
    else:
        channel = grpc.insecure_channel(f"127.0.0.1:{site.http_port}", options)
    with channel:
        yield channel


def describe(channel: grpc.Channel, wait_s: float = 0) -> str:
    return channel.unary_unary("/Site/Describe")(str(wait_s).encode(), timeout=60).decode()


@pytest.mark.parametrize("tls", [True, False])
def test_each_kind_of_call_works_and_one_channel_uses_all_instances(site: Site, tls: bool) -> None:
    name = "rpc-tls" if tls else "rpc-plain"
    host = site.start(name, "grpc", "--protocol", "http2", "--max-body", "1m", instances=2)
    with channel_to(site, host, tls=tls) as channel:
        until("both answer", lambda: {describe(channel) for _ in range(4)} == {"0 1", "1 1"})
        _, call = channel.unary_unary("/Site/Describe").with_call(b"", timeout=30)
        assert ("served-by", "grpc") in call.trailing_metadata()
        with pytest.raises(grpc.RpcError) as failed:
            channel.unary_unary("/Site/Fail")(b"", timeout=30)
        assert failed.value.code() == grpc.StatusCode.FAILED_PRECONDITION

        requests: queue.Queue[bytes | None] = queue.Queue()
        replies = channel.stream_stream("/Site/Echo")(iter(requests.get, None), timeout=60)
        try:
            for message in (b"a", b"x" * 2_000_000, b"b"):
                requests.put(message)
                assert next(replies) == message
        finally:
            requests.put(None)
        assert list(replies) == []


def test_no_call_fails_during_an_update_and_a_reload(site: Site) -> None:
    host = site.start("rpc-update", "grpc", "--protocol", "http2", instances=2)
    is_over, results = threading.Event(), []
    with channel_to(site, host, tls=True) as channel:

        def keep_calling(wait_s: float) -> None:
            while not is_over.is_set():
                try:
                    results.append(describe(channel, wait_s).split()[1])
                except grpc.RpcError as error:
                    results.append(f"{error.code()}: {error.details()}")

        callers = [threading.Thread(target=keep_calling, args=(s,)) for s in (0.01, 0.01, 8)]
        for each in callers:
            each.start()
        try:
            site.run("route", "set", host, "--response-timeout", "1m")
            site.run("lrp", "update", "rpc-update", "-e", "VERSION=2")
        finally:
            is_over.set()
            for each in callers:
                each.join()
    assert set(results) == {"1", "2"}
