"""Tests and documents the views of a job as sources of dbt. The arguments are a URL and an empty folder."""
import json
import os
import pathlib
import sys
import urllib.parse

from dbt.cli.main import dbtRunner

url = urllib.parse.urlsplit(sys.argv[1])
os.chdir(sys.argv[2])
os.mkdir("models")
server = {"type": "postgres", "host": url.hostname, "port": url.port, "user": url.username,
          "password": url.password or "", "dbname": url.path[1:], "schema": "public"}
pathlib.Path("profiles.yml").write_text(json.dumps({"shop": {"target": "test", "outputs": {"test": server}}}))
pathlib.Path("dbt_project.yml").write_text("{name: shop, profile: shop, flags: {send_anonymous_usage_stats: false}}")
pathlib.Path("models/large.sql").write_text("select * from {{ source('shop', 'cities') }} where cents > 100")
pathlib.Path("models/sources.yml").write_text("""
sources:
  - name: shop
    tables:
      - name: cities
        columns:
          - {name: city, data_tests: [unique, not_null]}
      - name: orders
        columns:
          - name: city
            data_tests:
              - unique # fails
              - relationships: {arguments: {to: "source('shop', 'cities')", field: city}}
          - name: stage
            data_tests:
              - accepted_values: {arguments: {values: [new, paid, delivered]}}
""")


def dbt(*args):
    outcome = dbtRunner().invoke(["--log-level", "none", *args])
    if outcome.exception:
        raise outcome.exception
    return outcome.result


for test in sorted(dbt("test"), key=lambda r: r.node.name):
    assert test.status != "error", test.message
    print(test.node.name, test.status, test.failures)
print([tuple(row) for row in dbt("show", "--select", "large")[0].agate_table])
catalog = dbt("docs", "generate")
assert catalog.sources and not catalog.errors, catalog.errors
for _, source in sorted(catalog.sources.items()):
    print(source.metadata, source.columns)
