"""Authentication: identities in certificates, the cluster's CA, TLS credentials and TLS diagnosis.

This package is the only importer of `cryptography`. A certificate only states an identity.
Permissions are records in the BBS. gRPC channels and servers are in `rpc`.

These checks are made when a client connects to a server:

====================================  ============================================================
the local certificate, key and CA     `credentials.load_identity`, before any connection
the server belongs to this cluster    gRPC: it trusts only `ca.crt`, each cluster has its own CA,
                                      and the CA's name constraints bind it to the cluster's name
the server is the dialled host        gRPC: DNS names and IP addresses in the server's certificate
the certificate is for a server       gRPC: a user's certificate lacks the server key usage
the client belongs to this cluster    gRPC: requires a client certificate, checked with `ca.crt`
the client's identity                 `identity.principal_from_auth_context`, on each call
the certificate has not expired       `identity.require_unexpired`, on each call
since the connection was opened
the server has the expected role      `identity.check_server`, in `diagnosis`. A gRPC client cannot
                                      read the server's certificate, so it relies on the host
                                      names, which the CA's owner confirmed by signing them.
====================================  ============================================================
"""
