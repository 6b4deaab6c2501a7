"""Django with `libpq-uri`, read by dj-database-url."""

from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager

import dj_database_url
import django
from django.conf import settings
from django.db import connection

from client import Session, read_key, run


def query(sql: str) -> Sequence[object]:
    with connection.cursor() as cursor:
        cursor.execute(sql)
        return tuple(cursor.fetchone())


@contextmanager
def connect() -> Iterator[Session]:
    # Django gives each thread a connection of its own, and opens it for the first statement.
    with closing(connection):
        yield Session(query)


settings.configure(DATABASES={"default": dj_database_url.parse(read_key("libpq-uri"))})
django.setup()
run(django.__version__, connect)
