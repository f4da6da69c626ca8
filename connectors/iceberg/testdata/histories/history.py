"""One random history of a table. Spark's rows are the expected ones after each step."""

import collections
import os
import random
import time

import pyarrow
import pyarrow.parquet

from engines import Table, canonical
from jobs import PATIENCE, Follower, Writer, Wrong, compare, read_once

STEPS = 10
SHOPS = ["north", "south", "a/b c", "", None]


class History:
    def __init__(self, engines, program, folder, seed):
        self.program, self.folder = program, f"{folder}/{seed}"
        self.random = random.Random(seed)
        self.table = Table(engines, f"t{seed}")
        self.version = [2, 2, 3, 2, 1, 2][seed % 6]
        self.mode = "copy-on-write" if seed % 6 in (1, 4) else "merge-on-read"
        self.unique = self.random.random() < 0.5  # no two rows have the same id
        self.upserts = self.random.random() < 0.7
        self.names = {name: name for name in ("id", "cents", "shop", "day", "price", "s")}  # by their first name
        self.nested = "a"  # the name of the first field of s
        self.partitions, self.extras = [], []
        self.last_id, self.rolled_back = 0, False
        self.misfiled = False  # see delete_with_duckdb
        self.rows, self.checksums = [], {(0, 0)}
        self.steps, self.counts = [], collections.Counter()
        self.follower = Follower(program, self.folder + "/follower", self.table, self.unique, self.names)
        self.writer = Writer(program, self.folder + "/writer", self.table, self.upserts)

    def run(self):
        try:
            self.create()
            self.follower.start()
            self.step(History.spark_insert)
            self.follower.await_rows(self.followed_rows())
            for _ in range(STEPS):
                self.step(self.random.choices(list(WEIGHTS), list(WEIGHTS.values()))[0])
                self.disturb_follower()
                if self.random.random() < 0.2:
                    self.check_reading()
            self.check_reading()
            self.follower.await_rows(self.followed_rows())
            self.check_commits()
        finally:
            self.follower.kill()
            self.writer.kill()

    def create(self):
        properties = {"format-version": self.version, "write.distribution-mode": "none", "write.spark.fanout.enabled": "true",
                      "write.delete.granularity": self.random.choice(["file", "partition"])}
        properties |= {f"write.{statement}.mode": self.mode for statement in ("delete", "update", "merge")}
        if self.random.random() < 0.3:
            properties["history.expire.max-snapshot-age-ms"] = 1  # Sabot's maintenance then expires what it can
        for name in "data", "metadata":
            os.makedirs(f"{self.folder}/table/{name}")
        self.table.spark(f"""CREATE TABLE $t (id int, cents int, shop string, day date, price decimal(7, 2),
            s struct<a: int, b: string>) USING iceberg LOCATION '{self.folder}/table'
            TBLPROPERTIES ({", ".join(f"'{name}' = '{value}'" for name, value in properties.items())})""")
        self.steps.append(f"create {properties}")
        if self.random.random() < 0.4:
            self.add_partition_field()

    def step(self, change):
        """Applies a change. Another engine may refuse it, which leaves the table valid."""
        self.steps.append(change.__name__)
        try:
            outcome = "skipped" if change(self) == "skipped" else "done"
        except Wrong:
            raise
        except Exception as error:
            outcome = "refused"
            self.steps.append("  refused: " + " ".join(str(error).split())[:400])
        self.counts[f"{change.__name__} {outcome}"] += 1
        self.rows = self.table.spark("SELECT * FROM $t")
        self.checksums.add(self.checksum(self.rows))
        if self.unique and len({row[self.names["id"]] for row in self.rows}) < len(self.rows):
            self.give_up_key()

    def give_up_key(self):
        """Checks that the follower refuses duplicates, and continues with one that has no key. See delete_with_duckdb."""
        if self.follower.process.wait(PATIENCE) == 0 or "same key" not in self.follower.log():
            raise Wrong(f"the follower has accepted duplicate keys: {self.follower.log()}")
        self.counts["duplicate keys that the follower refused"] += 1
        self.unique = False
        self.replace_follower()

    def replace_follower(self):
        self.check_commits()
        self.follower.kill()
        self.follower = Follower(self.program, f"{self.folder}/follower{len(self.steps)}", self.table, self.unique, self.names)
        self.follower.start()
        self.follower.await_rows(self.followed_rows())

    # The checks.

    def checksum(self, rows):
        # Time travel returns the names of that time, but the columns keep their order.
        pairs = [list(row.values())[:2] for row in rows]
        return len(rows), sum(key * (1 + cents) for key, cents in pairs)

    def followed_rows(self):
        return canonical({name: row[self.names[name]] for name in ("id", "cents", "shop")} for row in self.rows)

    def check_reading(self):
        got = read_once(self.program, f"{self.folder}/reader{self.counts['reads']}", self.table)
        self.counts["reads"] += 1
        compare("a scan", got, canonical(self.rows))

    def disturb_follower(self):
        dice = self.random.random()
        if dice < 0.3:
            time.sleep(self.random.random() * 0.3)
            if self.follower.process.poll() is not None:
                raise Wrong(f"the follower has stopped: {self.follower.log()}")
            self.follower.kill()
            self.follower.start()
            self.counts["kills"] += 1
        elif dice < 0.6:
            self.follower.await_rows(self.followed_rows())

    def record_snapshots(self, earlier):
        """Adds the checksums of the snapshots within a step that has committed several."""
        for snapshot in self.table.pyiceberg().snapshots():
            if snapshot.snapshot_id not in earlier:
                self.checksums.add(self.checksum(self.table.spark(f"SELECT * FROM $t VERSION AS OF {snapshot.snapshot_id}")))

    def check_commits(self):
        published = self.follower.checksums()
        self.counts["commits of followers"] += len(published)
        if strays := published - self.checksums:
            raise Wrong(f"the follower has published {strays}, which no snapshot has")

    # Values for the changes.

    def sql(self, statement, engine=Table.spark):
        statement = " ".join(statement.format(**self.names).split())
        self.steps.append("  " + statement)
        engine(self.table, statement)

    def new_ids(self, count):
        first = self.last_id + 1
        if not self.unique and self.random.random() < 0.3:
            first = max(1, first - count // 2)
        self.last_id = max(self.last_id, first + count - 1)
        return range(first, first + count)

    def generated(self, ids, files=1):
        """Returns a query of Spark with all columns."""
        values = ["int(id)", f"int(id * 7 + {self.random.randrange(50)}) % 100", "array('north', 'south', '', null)[int(id % 4)]",
                  "date '2025-02-27' + int(id % 3)", "cast(id / 4 - 3 AS decimal(7, 2))",
                  f"if(id % 5 = 0, null, named_struct('{self.nested}', int(id), 'b', string(id)))", *["id" for _ in self.extras]]
        columns = ", ".join(f"{value} AS {name}" for value, name in zip(values, [*self.names.values(), *self.extras]))
        return f"SELECT {columns} FROM range({ids.start}, {ids.stop}, 1, {files})"

    def some_rows(self, ids):
        return [{"id": i, "cents": self.random.randrange(100), "shop": self.random.choice(SHOPS)} for i in ids]

    def renamed(self, rows):
        return [{self.names[name]: value for name, value in row.items()} for row in rows]

    def condition(self):
        """Returns a condition that all engines understand."""
        low = self.random.randint(0, self.last_id)
        return self.random.choice([f"{{id}} >= {low} AND {{id}} < {low + 9}", f"{{cents}} < {self.random.randrange(40)}",
                                   f"{{id}} = {low}", "{shop} = 'north'", "{shop} IS NULL"])

    # Spark.

    def spark_insert(self):
        self.sql("INSERT INTO $t " + self.generated(self.new_ids(24), self.random.choice([1, 2, 11])))

    def spark_delete(self):
        self.sql("DELETE FROM $t WHERE " + self.condition())

    def spark_update(self):
        self.sql("UPDATE $t SET {cents} = {cents} + 1, {shop} = 'south' WHERE " + self.condition())

    def spark_merge(self):
        ids = range(max(1, self.last_id - 12), self.new_ids(6).stop)
        self.sql(f"""MERGE INTO $t t USING ({self.generated(ids)}) n ON t.{{id}} = n.{{id}}
            WHEN MATCHED AND n.{{id}} % 3 = 0 THEN DELETE WHEN MATCHED THEN UPDATE SET * WHEN NOT MATCHED THEN INSERT *""")

    def spark_overwrite(self):
        self.sql("INSERT OVERWRITE $t " + self.generated(self.new_ids(8)))

    def compact(self):
        procedure = self.random.choice(["rewrite_data_files", "rewrite_data_files", "rewrite_position_delete_files"])
        self.sql(f"CALL system.{procedure}(table => '$t', options => map('rewrite-all', 'true'))")

    def rewrite_manifests(self):
        self.table.java().rewriteManifests().commit()

    def expire(self):
        self.table.java().expireSnapshots().expireOlderThan(int(time.time() * 1000)).retainLast(self.random.randint(1, 2)).commit()

    def roll_back(self):
        earlier = self.table.pyiceberg().snapshots()
        if len(earlier) < 2:
            return "skipped"
        ordered = sorted(earlier, key=lambda s: s.timestamp_ms)
        self.table.java().manageSnapshots().setCurrentSnapshot(self.random.choice(ordered[:-1]).snapshot_id).commit()
        self.rolled_back = True

    def delete_by_equality(self):
        """Commits equality deletes, as Flink does."""
        if self.version == 1:
            return "skipped"
        java, jvm = self.table.java(), self.table.engines.spark._jvm
        unpartitioned = [spec for spec in java.specs().values() if spec.fields().isEmpty()][0]
        field = self.table.pyiceberg().schema().as_arrow().field(0)
        ids = self.random.sample(range(1, self.last_id + 1), 5)
        path = f"{self.folder}/table/data/equal-{len(self.steps)}.parquet"
        pyarrow.parquet.write_table(pyarrow.table([ids], pyarrow.schema([field])), path)
        field_ids = self.table.engines.spark.sparkContext._gateway.new_array(jvm.int, 1)
        field_ids[0] = 1
        builder = jvm.org.apache.iceberg.FileMetadata.deleteFileBuilder(unpartitioned).ofEqualityDeletes(field_ids)
        builder.withPath(path).withFormat("parquet").withFileSizeInBytes(os.path.getsize(path)).withRecordCount(len(ids))
        java.newRowDelta().addDeletes(builder.build()).commit()

    def upgrade(self):
        if self.version == 3:
            return "skipped"
        self.sql(f"ALTER TABLE $t SET TBLPROPERTIES ('format-version' = '{self.version + 1}')")
        self.version += 1

    # Schemas and partitions.

    def add_or_drop_column(self):
        name = self.random.choice(["x", "y"])  # perhaps that of a dropped one
        if name in self.extras:
            self.sql("ALTER TABLE $t DROP COLUMN " + name)
            self.extras.remove(name)
        else:
            self.sql(f"ALTER TABLE $t ADD COLUMN {name} bigint")
            self.extras.append(name)

    def rename_column(self):
        first = self.random.choice([*self.names, "nested"])
        name = f"{first}{len(self.steps)}"
        if first == "nested":
            self.sql(f"ALTER TABLE $t RENAME COLUMN {{s}}.{self.nested} TO {name}")
            self.nested = name
        else:
            self.sql(f"ALTER TABLE $t RENAME COLUMN {{{first}}} TO {name}")
            self.names[first] = name

    def widen_column(self):
        column, wider = self.random.choice([("id", "bigint"), ("cents", "bigint"), ("price", "decimal(20, 2)")])
        self.follower.await_rows(self.followed_rows())
        self.sql(f"ALTER TABLE $t ALTER COLUMN {{{column}}} TYPE {wider}")
        if column != "price":
            # The job's state has the narrow type, so its next start would ask for a new snapshot.
            self.replace_follower()

    def add_partition_field(self):
        field = self.random.choice(["{shop}", "bucket(2, {id})", "truncate(40, {id})", "month({day})", "truncate(1, {shop})"])
        if field in self.partitions:
            return "skipped"
        self.sql("ALTER TABLE $t ADD PARTITION FIELD " + field)
        self.partitions.append(field)

    def drop_partition_field(self):
        if not self.partitions:
            return "skipped"
        self.sql("ALTER TABLE $t DROP PARTITION FIELD " + self.partitions[0])
        del self.partitions[0]

    # DuckDB and pyiceberg.

    def duckdb_insert(self):
        ids = self.new_ids(10)
        self.sql(f"""INSERT INTO $t ({{id}}, {{cents}}, {{shop}})
            SELECT i, i % 100, ['north', 'west'][1 + i % 2] FROM range({ids.start}, {ids.stop}) r(i)""", Table.duckdb)

    def duckdb_delete(self):
        return self.delete_with_duckdb("DELETE FROM $t WHERE " + self.condition())

    def duckdb_update(self):
        return self.delete_with_duckdb("UPDATE $t SET {cents} = {cents} + 2 WHERE " + self.condition())

    def delete_with_duckdb(self, statement):
        """DuckDB files its deletes under the newest partition spec, even those for the rows of older specs.

        Spark ignores such deletes, so an update leaves a duplicate. In format 3, it refuses to read the table.
        """
        if len(self.table.pyiceberg().specs()) > 1:
            if self.version == 3:
                return "skipped"
            self.misfiled = True
        self.sql(statement, Table.duckdb)

    def pyiceberg_append(self):
        self.table.pyiceberg().append(self.table.as_arrow(self.renamed(self.some_rows(self.new_ids(10)))))

    def pyiceberg_overwrite(self):
        table, condition = self.table.pyiceberg(), self.condition().format(**self.names)
        earlier = {snapshot.snapshot_id for snapshot in table.snapshots()}
        self.steps.append("  " + condition)
        table.overwrite(self.table.as_arrow(self.renamed(self.some_rows(self.new_ids(4)))), condition)
        self.record_snapshots(earlier)

    # Sabot.

    def sabot_write(self):
        """Writes and maintains the table. Each reader that agreed with Spark before must have the new rows."""
        if self.version != 2:
            return "skipped"
        ids = list(self.new_ids(5))
        if self.upserts:
            ids = sorted({*ids, *self.random.sample(range(1, self.last_id + 1), 8)})
        rows, key = self.some_rows(ids), self.names["id"]
        nulls = dict.fromkeys([*self.names.values(), *self.extras])
        kept = [row for row in self.rows if not (self.upserts and row[key] in ids)]
        want = canonical(kept + [nulls | row for row in self.renamed(rows)])
        able = [reader for reader, got in self.table.read_by_others().items() if got == canonical(self.rows)]
        before = self.table.pyiceberg().current_snapshot()

        self.writer.deliver(rows)
        if not self.rolled_back and self.random.random() < 0.3:
            self.writer.start("--until-idle")
            time.sleep(self.random.random() * 0.5)
            self.writer.kill()
            self.counts["kills"] += 1
        if not self.writer.run():
            if not (self.rolled_back and "rolled back" in self.writer.log()):
                raise Wrong(f"the writer has failed: {self.writer.log()}")
            self.writer.must_run("--existing-output=adopt")
            self.counts["rollbacks that the writer noticed"] += 1
        self.rolled_back = False
        if "maintenance has failed" in self.writer.log():
            # If the engines disagree about the live rows, a compaction must not decide for them.
            if not self.misfiled:
                raise Wrong(self.writer.log())
            self.counts["compactions that Sabot refused"] += 1

        try:
            results = self.table.read_by_others() | {"Spark": canonical(self.table.spark("SELECT * FROM $t"))}
        except Exception as error:
            raise Wrong(f"Spark cannot read the table: {str(error)[:1000]}") from None
        for reader in "Spark", *able:
            compare(reader, results[reader], want)
            self.counts[f"writes read by {reader}"] += 1
        after = self.table.pyiceberg().current_snapshot()
        if after != before and after.summary.operation.value == "replace":
            self.counts["compactions by Sabot"] += 1


WEIGHTS = {
    History.spark_insert: 6, History.spark_delete: 5, History.spark_update: 4, History.spark_merge: 4, History.spark_overwrite: 1,
    History.compact: 4, History.rewrite_manifests: 1, History.expire: 1, History.roll_back: 3, History.delete_by_equality: 2,
    History.upgrade: 1, History.add_or_drop_column: 2, History.rename_column: 3, History.widen_column: 3,
    History.add_partition_field: 2, History.drop_partition_field: 2,
    History.duckdb_insert: 3, History.duckdb_delete: 3, History.duckdb_update: 3,
    History.pyiceberg_append: 3, History.pyiceberg_overwrite: 3, History.sabot_write: 14,
}
