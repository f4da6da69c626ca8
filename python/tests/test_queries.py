import enum
import pickle
import uuid
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from pathlib import Path

import pyarrow
import pytest
import sabot_stream as sabot


class Color(str, enum.Enum):
    RED = "red"


def test_values_survive_the_round_trip(db):
    values = [
        None, "", "-x", "it's; \\N \"ż\"\n$2", Color.RED, True, 1, -(2**40), 10**30, 0.1, float("-inf"),
        Decimal("-1.50"), Decimal("1E+20"), b"\x00\xff", date(2026, 3, 1), time(1, 2, 3, 4),
        datetime(2026, 3, 1, 1, 2, 3, 4), datetime(2026, 3, 1, tzinfo=timezone(timedelta(hours=2))),
        uuid.uuid4(), [1, None, 2**40], [1, 0.5], ["NULL", 'a"\\,{', "", None], [b"\\"], [date(2026, 3, 1)],
    ]
    table = db.sql("select " + ", ".join(f"${i + 1}" for i in range(len(values))), *values)
    assert [column[0].as_py() for column in table.columns] == values


def test_values_take_part_in_expressions(db):
    row = db.sql("""select date '2026-03-02' > $1 as a, 2 > $2 as b, repeat('x', $3) as c, 5 = any($4) as d,
        $5 -> 'k' ->> 0 as e, extract(epoch from $6) as f, 1 + $7 as g""",
                 "2026-03-01", 1.5, 2, [], {"k": ["v"]}, timedelta(seconds=-1.5), None).to_pylist()
    assert row == [{"a": True, "b": True, "c": "xx", "d": False, "e": "v", "f": -1.5, "g": None}]


@pytest.mark.parametrize("value", [object(), [1, "a"], [[1]], time(1, tzinfo=timezone.utc)])
def test_unsupported_values(db, value):
    with pytest.raises(TypeError):
        db.sql("select $1", value)


def test_numerics_are_exact(db):
    table = db.sql("""select sum(n) as total, avg(n) as mean, avg(n) filter (where false) as none,
        'NaN'::numeric / 1 as nan, -1e50 / 1.0 as large, 1e80 / 1.0 as huge from (values (1::bigint), (2)) as v(n)""")
    assert table.to_pylist() == [
        {"total": 3, "mean": Decimal("1.5"), "none": None, "nan": "NaN", "large": -(10**50), "huge": f"{10**80}.0"}]
    assert pyarrow.types.is_decimal(table["none"].type)


def test_scripts(db):
    assert db.sql("create table t (a int)").num_columns == 0
    assert db.sql("create table t (a int); select 1; table t").schema.types == [pyarrow.int32()]
    many = db.sql("select i, array[i::text] as a from generate_series(1, 200000) as i order by i offset 5")
    assert many["i"].to_pylist() == list(range(6, 200001))
    assert many["a"][0].as_py() == ["6"]


def test_params(db):
    Path("a;b.csv").write_text("n\n7\n")
    script = "create table t with (connector = 'file', url = '${file}'); table t"
    assert db.sql(script, params={"file": Path("a;b.csv")}).to_pylist() == [{"n": 7}]


@pytest.mark.parametrize("statement, values, options, sqlstate, text", [
    ("select\n nothing", [], {}, "42703", ":2:2: "),
    ("select 1 / (100000 - i) from generate_series(1, 100000) as i", [], {}, "22012", "division by zero"),
    ("select 1e50", [], {}, "22003", "cast it to text"),
    ("select array[time '24:00'] as t", [], {}, "22003", '"t" has the time 24:00'),
    ("select $1", [1, 2], {}, "42P02", "values is 2"),
    ("select $1", ["x" * 3_000_000], {}, "54000", "too large"),
    ("select pg_sleep(60)", [], {"timeout": timedelta(milliseconds=1)}, "57014", "timeout"),
    ("copy (select 1) to stdout", [], {}, "0A000", "prints text"),
    ("select 1", [], {"colour": 1}, "58000", "unknown flag --colour"),
], ids=["column", "after rows", "decimal", "end of day", "values", "size", "timeout", "copy", "flag"])
def test_errors(db, statement, values, options, sqlstate, text):
    with pytest.raises(sabot.Error, match=text) as raised:
        db.sql(statement, *values, **options)
    assert pickle.loads(pickle.dumps(raised.value)).sqlstate == sqlstate


def test_progress(db, capsys, monkeypatch):
    monkeypatch.setattr("sabot_stream._database.LOG_SECONDS", 0)
    db.sql("select pg_sleep(1.1)")
    assert "Running for " in capsys.readouterr().err


def test_repr_has_no_credentials():
    assert repr(sabot.connect("s3://me:secret@state/jobs?token=secret")) == "<Database s3://state/jobs>"
