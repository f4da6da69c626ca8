import os
import signal
import subprocess
import sys
import threading
import warnings
from pathlib import Path

import pytest
import sabot_stream as sabot

FAST = {"checkpoint": "50ms", "partitions": 4}


def rows(table):
    return sorted(tuple(row.values()) for row in table.to_pylist())


def test_run_and_resume(db, sell, capsys):
    sell("north,100", "south,50")
    job = db.run("shop.sql", until_idle=True)
    assert (job.name, job.rows_read, job.running) == ("shop", 2, False)
    assert repr(job) == f"<Job shop, checkpoint {job.checkpoint}, rows read: 2, ended>"
    assert "Read all available input" in capsys.readouterr().err

    sell("north,30")
    assert sabot.connect(".sabot", quiet=True).run("shop.sql", until_idle=True).rows_read == 3
    assert capsys.readouterr() == ("", "")
    assert rows(db.sql("select * from shop.totals where shop = $1", "north")) == [("north", 130)]
    with pytest.raises(sabot.Error, match="55000"):
        next(db.subscribe("shop.totals", after=0))


@pytest.mark.parametrize("statement, sqlstate", [
    ("CREATE MATERIALIZED VIEW v AS SELECT nothing FROM sales", "42703"),
    ("CREATE VIEW v AS SELECT (", "42601"),
])
def test_errors_of_a_script(db, sell, statement, sqlstate):
    sell("north,100")
    with open("shop.sql", "a") as script:
        script.write(statement)
    with pytest.raises(sabot.Error, match=r"shop\.sql:5:") as raised:
        db.start("shop.sql")
    assert raised.value.sqlstate == sqlstate


def test_omitted_rows_are_warnings(db):
    Path("in.csv").write_text("n\n0\n5\n")
    Path("j.sql").write_text("CREATE MATERIALIZED VIEW v AS SELECT 10 / n AS r FROM 'in.csv'")
    with pytest.warns(sabot.Warning, match="dead letters"):
        db.run("j.sql")
    with pytest.warns(sabot.Warning, match="omits 1 row") as warned:
        assert rows(db.sql("table j.v")) == [(2,)]
    assert warned[0].filename == __file__
    with warnings.catch_warnings(record=True) as warned:
        warnings.simplefilter("default")
        for _ in range(2):
            db.sql("table j.v")
    assert len(warned) == 2


def test_background_job_with_a_subscription_and_a_view(db, sell):
    sell("north,100", "south,50")
    with db.start("shop.sql", **FAST) as job:
        assert repr(job).endswith("running>")
        db.create_view("shop.big", "select * from totals where cents > 60")
        assert rows(db.sql("table shop.big")) == [("north", 100)]

        commits = db.subscribe("select * from shop.totals where shop = $1", "north")
        first = next(commits)
        assert (rows(first.deleted), rows(first.inserted)) == ([], [("north", 100)])
        sell("north,30")
        second = next(commits)
        assert (rows(second.deleted), rows(second.inserted)) == ([("north", 100)], [("north", 130)])
        assert repr(second) == f"<Commit {second.checkpoint}: 1 deleted, 1 inserted>"
        commits.close()

        for commit in db.subscribe("shop.totals", after=first.checkpoint):
            assert commit == second
            break
        with pytest.raises(TimeoutError):
            job.wait(timeout=0)
    assert repr(job).endswith("rows read: 3, ended>")
    job.stop()
    with pytest.raises(ValueError):
        db.create_view("big", "select 1")


def test_subscription_to_files(db, sell):
    sell("north,100")
    commits = db.subscribe("select count(*) from 'in/*.csv'")
    assert rows(next(commits).inserted) == [(1,)]
    sell("north,30")
    checkpoint, deleted, inserted = next(commits)
    assert (checkpoint, rows(deleted), rows(inserted)) == (None, [(1,)], [(2,)])
    commits.close()


def test_start_does_not_wait_for_input(db, capsys):
    Path("in").mkdir()
    Path("j.sql").write_text("""CREATE TABLE t WITH (connector = 'file', url = 'in/*.csv', watch = '1s');
        CREATE MATERIALIZED VIEW v AS SELECT * FROM t""")
    with db.start("j.sql") as job:
        assert job.running
    assert "waiting for its first input" in capsys.readouterr().err


def test_failure_in_the_background(db, sell, caplog, eventually):
    sell("north,100")
    job = db.start("shop.sql", on_bad_record="fail", no_self_healing=True, **FAST)
    sell("north,much")
    eventually(lambda: "job shop has failed" in caplog.text)
    with pytest.raises(sabot.Error, match="much"):
        job.wait()
    assert "failed: " in repr(job)


def test_handlers_run_in_this_interpreter(db, capsys):
    Path("handlers.py").write_text("import sys\ndef where(n):\n    print('hello', end='')\n    return sys.prefix\n")
    Path("in.csv").write_text("n\n1\n")
    Path("j.sql").write_text("""CREATE FUNCTION prefix(n bigint) RETURNS text
          LANGUAGE python WITH (handler = 'handlers:where');
        CREATE TABLE printed WITH (connector = 'stdout');
        INSERT INTO printed SELECT prefix(n) FROM 'in.csv'""")
    assert db.run("j.sql").rows_read == 1
    out, err = capsys.readouterr()
    assert sys.prefix in out and "hello\n" in err and '"event"' not in err


def test_a_source_may_yield_nanoseconds(db):
    Path("handlers.py").write_text("""import pyarrow
class Times:
    def read(self, split, position):
        yield pyarrow.table({"at": pyarrow.array([1001], pyarrow.timestamp("ns"))}), 1
""")
    Path("j.sql").write_text("""CREATE TABLE t (at timestamp) WITH (connector = 'python', handler = 'handlers:Times');
        CREATE MATERIALIZED VIEW v AS SELECT at::text FROM t""")
    db.run("j.sql", until_idle=True)
    assert db.sql("table j.v").to_pylist() == [{"at": "1970-01-01 00:00:00.000001"}]


def test_interrupt_stops_a_job_after_a_checkpoint(db, sell, eventually):
    sell("north,100")
    script = """
import sabot_stream as sabot
try:
    sabot.connect().run("shop.sql", checkpoint="1h")
except KeyboardInterrupt:
    print(sabot.connect().sql("table shop.totals").num_rows)
"""
    with subprocess.Popen([sys.executable, "-c", script], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
                          preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL)) as python:
        while not python.stderr.readline().startswith("in 1"):  # the progress
            assert python.poll() is None
        python.send_signal(signal.SIGINT)
        out, err = python.communicate()
    assert out == "1\n" and "Stopped after checkpoint" in err


def test_interrupt_ends_a_query(db):
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    timer = threading.Timer(0.5, os.kill, [os.getpid(), signal.SIGINT])
    try:
        with pytest.raises(KeyboardInterrupt):
            timer.start()
            db.sql("select pg_sleep(600)")
    finally:
        timer.cancel()
        signal.signal(signal.SIGINT, previous)


@pytest.mark.parametrize("ending", ["pass", "os.kill(os.getpid(), 9)"])
def test_a_job_ends_with_python(db, sell, eventually, ending):
    sell("north,100")
    script = f"""
import os, sabot_stream as sabot
print(sabot.connect().start("shop.sql")._process._child.pid, flush=True)
{ending}
"""
    pid = int(subprocess.run([sys.executable, "-c", script], stdout=subprocess.PIPE).stdout)

    def has_ended():
        try:
            if sys.platform == "linux":  # in a container, nothing may reap an orphan
                return Path(f"/proc/{pid}/stat").read_text().split()[2] == "Z"
            os.kill(pid, 0)
        except (FileNotFoundError, ProcessLookupError):
            return True
        return False

    eventually(has_ended)
