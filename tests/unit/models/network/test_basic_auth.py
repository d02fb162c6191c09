"""The formats of a secret for basic authentication."""

import pytest

from diegod.internal.v1.ring_pb2 import RouteUser
from diegod.models.network.basic_auth import UnusableSecretError, users_in
from tests.unit.models.network.password_hashes import APR1, BCRYPT_10, HTPASSWD, PASSWORD

CRYPT, HMAC = RouteUser.CRYPT, RouteUser.HMAC_SHA256


def users(**values: str) -> dict[str, int]:
    found = users_in({key: value.encode() for key, value in values.items()}, "salt")
    return {each.name: each.scheme for each in found}


def test_secret_value_can_be_an_htpasswd_file_a_hash_or_a_password() -> None:
    assert users(any_name=HTPASSWD).keys() == {"bcrypt", "sha256", "sha512", "md5", "sha1"}
    assert users(one_line=f"ann:{BCRYPT_10}\n\n") == {"ann": CRYPT}
    from_windows = f"\ufeff# staff\r\n\r\nann:{BCRYPT_10}:a comment\r\nbob:{{PLAIN}}x\r\n"
    assert users(htpasswd=from_windows) == {"ann": CRYPT, "bob": HMAC}
    assert users(ann=BCRYPT_10, bob="a:b", eve="$5") == {"ann": CRYPT, "bob": HMAC, "eve": HMAC}


def test_a_plain_password_is_salted_and_loses_its_final_newline() -> None:
    def hashed(password: str, salt: str) -> str:
        return users_in({"ann": password.encode()}, salt)[0].password_hash

    assert hashed(PASSWORD, "a") == hashed(f"{PASSWORD}\r\n", "a") != hashed(PASSWORD, "b")


@pytest.mark.parametrize(
    ("value", "cause"),
    [
        (f"hidden:{APR1}", 'line 1 of key "k" has an Apache MD5 hash'),
        (APR1, "htpasswd -nB"),
        (f"hidden:{BCRYPT_10.replace('$10$', '$11$')}", "cost 11"),
        (f"hidden:$6$rounds=656000$salt${'a' * 86}", "656000 rounds"),
        (f"hidden:{BCRYPT_10[:-1]}", "no complete"),
        (f"hidden:{BCRYPT_10.replace('$', '$$')}", "Compose"),
        (f"a:{BCRYPT_10}\nhidden", 'line 2 of key "k" is not of the form'),
        (f"a:{BCRYPT_10}\nhidden:hidden", "line 2"),
        (f"hidden:{BCRYPT_10}\nhidden:{BCRYPT_10}", "repeats a user name"),
        ("".join(f"hidden{n}:{BCRYPT_10}\n" for n in range(33)), "33 password hashes"),
        ("# hidden\n# hidden", "no users"),
        ("\n", "1 to 128 bytes"),
        ("hidden" * 22, "1 to 128 bytes"),
        ("hidden\udcff", "not UTF-8"),
    ],
    ids=lambda each: ascii(each[-16:]),
)
def test_an_error_has_the_cause_and_no_part_of_the_value(value: str, cause: str) -> None:
    with pytest.raises(UnusableSecretError, match=cause) as raised:
        users_in({"k": value.encode(errors="surrogateescape")}, "salt")
    assert "hidden" not in str(raised.value)
    assert APR1[-8:] not in str(raised.value)


def test_htpasswd_file_with_a_plain_password_is_rejected() -> None:
    for key in ("htpasswd", "value"):
        with pytest.raises(UnusableSecretError, match="line 1"):
            users(**{key: "ann:sesame"})
