"""Copies every Parquet file in a folder with sabot, and compares the values with pyarrow's.

    python3 corpus.py bin/sabot ~/src/parquet-testing

A file that pyarrow rejects must either be read, or be refused without a crash.
"""

import collections
import pathlib
import subprocess
import sys
import tempfile

import pyarrow as pa
import pyarrow.parquet as pq

JOB = """create table input with (connector = 'file', url = '%s', format = 'parquet');
create table output with (connector = 'file', url = 'out', format = 'parquet');
insert into output select * from input;
"""
NANOSECONDS = {"s": 10**9, "ms": 10**6, "us": 10**3, "ns": 1}


def plain(v):
    """Converts a scalar to a comparable value. Times are truncated to microseconds."""
    t = v.type
    if not v.is_valid:
        return None
    if pa.types.is_struct(t):
        return {name: plain(field) for name, field in v.items()}
    if pa.types.is_map(t):
        return [[plain(field) for field in entry.values()] for entry in v.values]
    if pa.types.is_nested(t):
        return [plain(element) for element in v.values]
    if pa.types.is_timestamp(t) or pa.types.is_time(t):
        return v.value * NANOSECONDS[t.unit] // 1000
    if pa.types.is_floating(t):
        return repr(float(v.as_py()))
    if t == pa.uuid():
        return str(v.as_py())
    return plain(v.value) if isinstance(v, pa.ExtensionScalar) else v.as_py()


def rows(path):
    f = pq.ParquetFile(path, coerce_int96_timestamp_unit="us", page_checksum_verification=True)
    table = f.read()
    table.validate(full=True)
    return [dict(zip(table.column_names, map(plain, row))) for row in zip(*table.columns)]


def check(sabot, path):
    with tempfile.TemporaryDirectory() as folder:
        pathlib.Path(folder, "job.sql").write_text(JOB % path)
        run = subprocess.run([sabot, "run", "--job-file", "job.sql", "--lanes", "1"], cwd=folder,
                             capture_output=True, text=True, errors="replace", timeout=120)
        message = run.stderr.strip()[-300:]
        if run.returncode < 0 or "goroutine " in run.stderr:
            return "FAILED", message
        try:
            want = rows(path)
        except (OSError, pa.ArrowException) as e:
            return ("refused by both", message) if run.returncode else ("read only by sabot", str(e))
        if run.returncode:
            return "FAILED", message
        got = [row for part in sorted(pathlib.Path(folder, "out").rglob("*.parquet")) for row in rows(part)]
    if path.name == "int96_from_spark.parquet":
        want[-1] = {"a": 9089380393200000000}  # from the file's description; pyarrow overflows
    if got == want:
        return "equal", ""
    return "FAILED", next((f"got {g}, want {w}" for g, w in zip(got, want) if g != w), "the row counts differ")


def main():
    sabot, folder = (pathlib.Path(arg).resolve() for arg in sys.argv[1:])
    counts = collections.Counter()
    for path in sorted([*folder.rglob("*.parquet"), *folder.rglob("*.parquet.encrypted")]):
        result, detail = check(sabot, path)
        counts[result] += 1
        if detail:
            print(f"{result}: {path.relative_to(folder)}: {detail}", flush=True)
    print(dict(counts))
    sys.exit(counts["FAILED"] > 0 or not counts)


main()
