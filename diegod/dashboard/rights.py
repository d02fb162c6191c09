"""Reads the viewer's role and domains, so that pages omit what the BBS would reject anyway."""

from typing import TYPE_CHECKING

from diegod.v1.user_pb2 import User

if TYPE_CHECKING:
    from diegod.client import Client


async def read_user(client: "Client") -> User:
    """Return the viewer's user record. Raises DomainError.

    In a cluster without users, every certificate has the admin role.
    """
    name = client.connection.user
    users = await client.users.list()
    return next((each for each in users if each.name == name), User(name=name, role=User.ADMIN))


def has_domain(user: User, domain: str) -> bool:
    return not user.domains or domain in user.domains
