"""psycopg 3 with `libpq-uri`."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

import psycopg

from client import Session, read_key, run


@contextmanager
def connect() -> Iterator[Session]:
    with psycopg.connect(read_key("libpq-uri"), autocommit=True) as connection:

        def listen() -> Callable[[], object]:
            connection.execute("listen wake")
            return lambda: list(connection.notifies(stop_after=1))

        yield Session(lambda sql: connection.execute(sql.encode()).fetchall()[0], listen)


run(psycopg.__version__, connect)
