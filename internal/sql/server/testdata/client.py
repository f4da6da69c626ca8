"""Checks the server at the URL in the first argument with psycopg."""
import datetime as dt
import sys
import threading
from decimal import Decimal

import psycopg

with psycopg.connect(sys.argv[1]) as c:
    values = (1, 2**40, 1.5, Decimal("-12.340"), "é", b"\0", True, dt.date(2024, 2, 29), dt.time(1, 2, 3),
              dt.datetime(2024, 5, 17, 12), dt.datetime(2024, 5, 17, 12, tzinfo=dt.timezone.utc),
              dt.timedelta(days=1, seconds=5), [1, 2], None)
    for mark in "%s", "%t", "%b":
        for binary in False, True:
            got = c.execute("select " + ", ".join([mark] * len(values)), values, binary=binary).fetchone()
            assert got == values, (mark, binary, got)
    c.execute("create temporary table guests as table users")
    c.cursor().executemany("insert into guests (id, name) values (%s, %s)", [(i, str(i)) for i in range(10, 20)])
    c.commit()
    with c.cursor("named") as cursor:
        cursor.itersize = 4
        cursor.execute("select id from guests where id >= %s order by 1", [10])
        assert [row[0] for row in cursor] == list(range(10, 20))
    try:
        c.execute("select nam from users")
        assert False
    except psycopg.errors.UndefinedColumn as e:
        assert e.diag.statement_position == "8"
    c.rollback()

    done = threading.Event()

    def cancel():
        while not done.wait(0.1):
            c.cancel_safe()

    canceler = threading.Thread(target=cancel)
    canceler.start()
    try:
        c.execute("select count(*) from generate_series(1, 9000000000)")
        assert False
    except psycopg.errors.QueryCanceled as e:
        assert "user request" in str(e), e
    finally:
        done.set()
        canceler.join()
    c.rollback()
    assert c.execute("select n, (select count(*) from guests) from totals").fetchone() == (3, 13)
