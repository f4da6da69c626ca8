"""Reads the snapshots of a table with DuckDB and with pyiceberg.

Usage: snapshots.py FOLDER QUERY MOST [FILTER]

Runs QUERY on the rows of each snapshot, as the table t, and prints one JSON object for each snapshot and
reader. If there are more than MOST snapshots, it reads a sample that includes the latest.
pyiceberg applies FILTER to its scan, as DuckDB does with the predicates of QUERY.
"""

import json
import pathlib
import sys

import duckdb
import duckdb_extension_avro
import duckdb_extension_iceberg
from pyiceberg.table import StaticTable

folder, query, most = sys.argv[1], sys.argv[2], int(sys.argv[3])
db = duckdb.connect(config={"threads": 1})
for package in duckdb_extension_avro, duckdb_extension_iceberg:
    db.load_extension(str(next(pathlib.Path(package.__file__).parent.rglob("*.duckdb_extension"))))

table = StaticTable.from_metadata(folder)
snapshots = sorted(table.snapshots(), key=lambda s: s.sequence_number)
for s in snapshots[:: -(1 + (len(snapshots) - 1) // most)][::-1]:
    db.register("arrow", table.scan(*sys.argv[4:], snapshot_id=s.snapshot_id).to_arrow())
    scan = f"iceberg_scan('{folder}', snapshot_from_id = {s.snapshot_id})"
    for reader, relation in ("pyiceberg", "arrow"), ("DuckDB", scan):
        rows = db.sql(f"select to_json(q) from (with t as (from {relation}) {query}) q").fetchall()
        print(json.dumps({"reader": reader, "sequence": s.sequence_number, "rows": [json.loads(r[0]) for r in rows]}))
