"""Writes functions.jsonl: random rows, and the results of DuckDB for the expressions below.

Run it after adding a function: pip install duckdb==2.0.1 && python3 functions.py
"""
import datetime
import json
import math
import pathlib
import random

import duckdb

# An expression as Sabot has it, and as DuckDB has it where that differs.
EXPRESSIONS = [
    "lower(s)", "upper(s)", "reverse(s)", "trim(s)", "ltrim(s)", "rtrim(s)", "trim(s, 'a ')", "length(s)", "length(s) > 3",
    "substring(s, 0, 3)", "left(s, a)", "right(s, a)", "left(s, 2)", "right(s, 2)",
    "replace(s, 'a', 'xy')", "replace(s, '', 'x')", "split_part(s, 'a', 2)", "split_part(s, ',', -1)",
    "concat(s, a, s)", "concat(s)", "s || '-' || s", "a || s",
    "starts_with(s, 'a')", "ends_with(s, 'b')", "contains(s, 'a')",
    "s like '%a%'", "s like 'a_b%'", "s like ''", "s not like '_'", "s ilike 'A%'", "s like '%.%'", "s like '%*%'",
    "regexp_matches(s, '[a-c]+[0-9]')", "coalesce(regexp_extract(s, '[a-c]+'), left(s, 0))", "coalesce(regexp_extract(s, '([a-c]+)([0-9]+)', 2), left(s, 0))",
    "regexp_replace(s, '[0-9]+', '#', 'g')",
    ("json_text(j, '$.user.name')", "json_extract_string(j, '$.user.name')"), "j ->> '$.tags[1]'", "j ->> 'n'", "j ->> '$.user'", "j ->> '$.none.there'",
    "abs(a)", "abs(x)", "round(x, 1)", "round(a)", "floor(x)", "ceil(x)", "trunc(x)", "sqrt(abs(x))", "exp(x / 100)",
    "ln(abs(x) + 1)", "power(x, 2)", "power(abs(x), 0.5)",
    *(f"date_trunc('{u}', t)" for u in ["year", "quarter", "month", "week", "day", "hour", "minute", "second"]),
    *(f"date_part('{p}', t)" for p in ["year", "quarter", "month", "week", "day", "hour", "minute", "dow", "isodow", "doy"]),
    ("to_timestamp(a)", "make_timestamp(a * 1000000)"), ("to_timestamp(x)", "make_timestamp(round(x * 1000000)::bigint)"),
    ("to_timestamp(a, 'ms')", "epoch_ms(a)"), ("to_timestamp(a, 'us')", "make_timestamp(a)"), ("to_timestamp(a, 'ns')", "make_timestamp(floor(a / 1000)::bigint)"),
    ("to_timestamp(a || '.25')", "make_timestamp(a * 1000000 + if(a < 0, -250000, 250000))"),
    ("parse_time(format_time(t, '%d/%m/%Y %H:%M:%S'), '%d/%m/%Y %H:%M:%S')", "strptime(strftime(t, '%d/%m/%Y %H:%M:%S'), '%d/%m/%Y %H:%M:%S')"),
    ("parse_time(format_time(t, '%b %d, %Y %I:%M %p'), '%b %d, %Y %I:%M %p')", "strptime(strftime(t, '%b %d, %Y %I:%M %p'), '%b %d, %Y %I:%M %p')"),
    ("format_time(t, '%Y-%m-%d %H:%M:%S')", "strftime(t, '%Y-%m-%d %H:%M:%S')"),
    ("format_time(t, '%a %b %d %j %y %I %p %%')", "strftime(t, '%a %b %d %j %y %I %p %%')"),
    "nullif(a, 3)", "nullif(s, 'a')", "nullif(x, a)", "greatest(a, 3)", "least(a, 3)", "greatest(a, x)", "least(x, a, 0.5)", "greatest(s, 'b')", "least(s, s)",
    "a in (1, 3, 5)", "a not in (1, 3)", "a in (1, null)", "s in ('a', 'ab')", "s not in ('a', 'ab', 'b')", "x in (a, 0.5)",
    "a between -2 and 3", "a not between 0 and x", "s between 'a' and 'b'",
    "case when a > 0 then s when a is null then 'none' else 'less' end", "case a when 1 then 'one' when 2 then 'two' end", "coalesce(s, 'none')",
    "t >= '2024-02-29 12:00:00'", "t between '1990-01-01' and '2030-01-01'", "'2024-02-29' > t",
    "cast(cast(t as date) as timestamp)", ("cast(left(cast(t as string), 10) as timestamp)", "date_trunc('day', t)"), "cast(a as bool)",
    ("cast(cast(a > 0 as string) as bool)", "a > 0"), "t >= cast('2024-02-29' as date)",
    "t + interval '1 hour'", "t - interval '1 day 12 hours'", "t + interval 90 second", "cast(t as date) + interval '2 days'",
    "t + interval '1 day' * 3 > '2024-02-29'", "t - cast(t as date) > interval '12 hours'",
    ("cast(cast(t as date) + 30 as timestamp)", "(t::date + 30)::timestamp"), ("cast(t as date) - cast('2024-02-29' as date)", "t::date - date '2024-02-29'"),
    ("(t - cast('2024-02-29' as timestamp))::bigint", "epoch_us(t) - epoch_us(timestamp '2024-02-29')"),
    "a is null or a % 2 = 0 and x > 0",
]

WORDS = ["", "a", "ab", "b", " a b ", "abc123", "a,b,c", "x,,y", "Äpfel", "a_b", "日本語", "12", "ABBA", "a.b*c", "  ", "aab1 cc22"]
TEXTS = ['{"user": {"name": "ann", "age": 3}, "tags": ["x", "y"], "n": 5}', '{"user": {"name": null}, "tags": []}', '{"tags": ["q", {"z": 1}], "n": "5"}', "{}", '{"n": true}']


def rows(count):
    r = random.Random(7)
    for _ in range(count):
        row = {
            "a": r.choice([r.randint(-9, 9), r.randint(-9, 9), r.randint(-10**6, 10**6)]),
            "x": r.choice([r.randint(-40, 40) / 8, r.uniform(-100, 100), 0.0]),
            "s": r.choice(WORDS),
            "t": r.randint(-(10**15), 3 * 10**15),
            "j": r.choice(TEXTS),
        }
        yield {k: None if r.randint(0, 7) == 0 else v for k, v in row.items()}


def plain(v):
    if isinstance(v, datetime.datetime):
        return (v - datetime.datetime(1970, 1, 1)) // datetime.timedelta(microseconds=1)
    if isinstance(v, float) and not math.isfinite(v):
        return str(v)
    return v


def main():
    data = list(rows(80))
    db = duckdb.connect()
    db.execute("create table rows (i integer, a bigint, x double, s varchar, t timestamp, j varchar)")
    for i, r in enumerate(data):
        db.execute("insert into rows values (?, ?, ?, ?, make_timestamp(?), ?)", [i, r["a"], r["x"], r["s"], r["t"], r["j"]])
    with open(pathlib.Path(__file__).with_name("functions.jsonl"), "w") as out:
        out.write(json.dumps({"rows": data}, ensure_ascii=False) + "\n")
        for e in EXPRESSIONS:
            ours, theirs = e if isinstance(e, tuple) else (e, e)
            got = [plain(v) for (v,) in db.execute(f"select {theirs} from rows order by i").fetchall()]
            out.write(json.dumps({"expression": ours, "values": got}, ensure_ascii=False) + "\n")


main()
