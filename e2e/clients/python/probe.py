"""probe.py FOLDER ADDRESS : commits on the replica at this address as soon as it has become the primary.

It passes no Service, so it finds the earliest moment at which any client could write.
"""

import sys
import time

import psycopg

from client import read_key, report


def watch(connection: psycopg.Connection) -> None:
    while connection.execute("select pg_is_in_recovery()").fetchall()[0][0]:
        report("probe", "waits", "")
        time.sleep(0.05)
    while True:
        report("probe", "wrote", connection.execute("select write()").fetchall()[0][0])
        time.sleep(1)


while True:
    try:
        with psycopg.connect(read_key("direct-uri"), hostaddr=sys.argv[2], connect_timeout=2, autocommit=True) as it:
            watch(it)
    except psycopg.Error as error:
        report("probe", "failed", error)
        time.sleep(0.05)
