"""Reads a table through its catalog with pyiceberg.

Usage: catalog.py PROPERTIES TABLE

PROPERTIES configures the catalog, in JSON. Prints a line for each row, with | between the values and ~ for null.
"""

import json
import sys

from pyiceberg.catalog import load_catalog

table = load_catalog("test", **json.loads(sys.argv[1])).load_table(sys.argv[2])
for row in table.scan().to_arrow().to_pylist():
    print("|".join("~" if value is None else str(value) for value in row.values()))
