"""Reads Iceberg tables with DuckDB and with pyiceberg.

The standard input is a JSON object that maps the folder of each table to a query over t, with one column. The
output maps each folder to the sorted results of both readers, or to their errors.
"""

import json
import pathlib
import sys

import duckdb
import duckdb_extension_avro
import duckdb_extension_iceberg
from pyiceberg.table import StaticTable

db = duckdb.connect(config={"threads": 1})
for package in duckdb_extension_avro, duckdb_extension_iceberg:
    db.load_extension(str(next(pathlib.Path(package.__file__).parent.rglob("*.duckdb_extension"))))


def read(folder, query, reader):
    relation = f"iceberg_scan('{folder}')"
    try:
        if reader == "pyiceberg":
            db.register("arrow", StaticTable.from_metadata(folder).scan().to_arrow())
            relation = "arrow"
        return sorted(r[0] for r in db.sql(f"with t as (from {relation}) {query}").fetchall())
    except Exception as e:  # the mirror may not have created the table or a column yet
        return [f"error: {e}"]


queries = json.load(sys.stdin)
json.dump({f: {r: read(f, q, r) for r in ("DuckDB", "pyiceberg")} for f, q in queries.items()}, sys.stdout)
