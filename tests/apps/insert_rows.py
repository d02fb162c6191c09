"""Inserts numbered rows into PostgreSQL, and prints each acknowledged row with its times.

It runs on the Python of a container. Arguments: the connection string and the first number.
"""

import itertools
import sys
import time
from contextlib import closing

import psycopg2


def insert_rows(address: str, first: int) -> None:
    numbers = itertools.count(first)
    while True:
        try:
            with closing(psycopg2.connect(address)) as connection:
                connection.autocommit = True
                for number in numbers:
                    sent_at = time.monotonic()
                    connection.cursor().execute("insert into numbers values (%s)", (number,))
                    print(number, sent_at, time.monotonic(), flush=True)
                    time.sleep(0.02)
        except psycopg2.Error:
            time.sleep(0.2)


if __name__ == "__main__":
    insert_rows(sys.argv[1], int(sys.argv[2]))
