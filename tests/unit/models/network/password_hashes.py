"""Hashes of `PASSWORD`, created with Apache's htpasswd and with `openssl passwd`."""

PASSWORD = "pä:ss w0rd"
HTPASSWD = (
    "bcrypt:$2y$05$6sp9CxVgpg6QItw822ABhe9r8jGdoZPrK.vXk6WUO1D8lRmF9pOTm\n"
    "sha256:$5$9HEUNEFw1hLhaljP$OVkiMfc5AY47UUrOQRgjFHk6fwcr.LNXSBT8eoNBFb7\n"
    "sha512:$6$QcaLdNxKUOSnkH5G$m.gb8uPEcJn3EkYqmIBnp5thha0Ut4Fyl"
    "srXUAJnkPXFYjA0LEqCBQLkCdHNW1CNOb9nlxaWoG/C9zDLfRi4N0\n"
    "md5:$1$YFKrstNv$XEu3hHfAEPZV6TlV/a6Ie1\n"
    "sha1:{SHA}22X6NNCV9MCObdXkUqeqaYeZqmo=\n"
)
BCRYPT_10 = "$2y$10$rnLBKiksbmBqM.p2hfo3cuhdt67wdtktu4XCEmxZOi5jzOqAOU8aW"
APR1 = "$apr1$NfYEJykt$lowJsJ0Y937xg.mSeGsR00"
