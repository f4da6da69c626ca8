"""Appends rows to a table of ClickHouse, which ignores an insert whose token it has seen.

Needs ClickHouse 22.2 or later, and: pip install clickhouse-connect
"""

import clickhouse_connect
from clickhouse_connect.driver.exceptions import OperationalError

import sabot_stream as sabot


class Table:
    def __init__(self, url, table):
        self.table = table
        try:
            self.client = clickhouse_connect.get_client(dsn=url)
            definition = self.client.command(f"SHOW CREATE TABLE {table}")
        except OperationalError as e:
            raise sabot.Retry(str(e)) from e
        # Any other table would take the token, and still insert the rows again.
        if not any(word in definition for word in ("Replicated", "SharedMergeTree", "deduplication_window")):
            raise ValueError("the table must be replicated, or have the setting non_replicated_deduplication_window")

    def write(self, output_id, rows):
        settings = {"insert_deduplicate": 1, "insert_deduplication_token": output_id, "async_insert": 0}
        try:
            self.client.insert(self.table, [list(row.values()) for row in rows], list(rows[0]), settings=settings)
        except OperationalError as e:
            raise sabot.Retry(str(e)) from e
