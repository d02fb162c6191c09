"""The frontend rules that identify the client and set the forwarded headers. Pure.

They set two variables for all later rules: `txn.client`, the client's IP address, and `txn.proto`,
which is `http` or `https`. Rules must use these instead of `src` and `ssl_fc`, which describe only
the last connection that the request arrived on.
"""

from collections.abc import Sequence

#: HAProxy has no loops, and can address only the last ten values of a header.
_HOPS_MAX = 8


def client_rules(trusted_proxies: Sequence[str], is_tls: str) -> list[str]:
    """`is_tls`: the condition that the client's connection to the router is encrypted."""
    lines = [
        "http-request set-var(txn.client) src",
        "http-request set-var(txn.proto) str(http)",
        f"http-request set-var(txn.proto) str(https) if {is_tls}",
    ]
    if not trusted_proxies:
        return lines
    lines += [f"acl trusted src {network}" for network in trusted_proxies]
    trusted = "trusted"
    for hop in range(1, _HOPS_MAX + 1):
        address = f"req.hdr_ip(X-Forwarded-For,-{hop})"
        lines.append(f"http-request set-var(txn.client) {address} if {trusted}")
        if hop < _HOPS_MAX:
            lines += [f"acl trusted{hop} {address} {network}" for network in trusted_proxies]
            trusted += f" trusted{hop}"
    proto = "req.hdr(X-Forwarded-Proto,1),lower"
    lines.append(
        f"http-request set-var(txn.proto) {proto} if trusted {{ {proto} -m str http https }}"
    )
    return lines
