"""Writes the files in this folder. Run it here; it needs pyarrow."""
from datetime import date, datetime
from decimal import Decimal

import pyarrow as pa
import pyarrow.parquet as pq

pq.write_table(pa.table({
    "doc": pa.array(["[1]", None, "{}"], pa.json_()),
    "city": pa.array([b"K\xf6ln", b"\xc3", b"\xb6"]).view(pa.string()),
    "until": [datetime(9999, 12, 31), None, datetime(1, 1, 1)],
}), "spark.parquet", use_deprecated_int96_timestamps=True, store_schema=False)

narrow = {"n": pa.array([1], "int32"), "x": pa.array([0.5], "float32"), "price": [Decimal("1.5")]}
pq.write_table(pa.table(narrow), "width-1.parquet")
pq.write_table(pa.table({"n": [5_000_000_000], "x": [0.1], "price": [Decimal("1234.125")]}), "width-2.parquet")

pq.write_table(pa.table({"a": 3 * ["in a dictionary"], "b": ["first", "second", "last page"]}), "checksums.parquet",
               write_page_checksum=True, compression="none", use_dictionary=["a"], write_statistics=False,
               data_page_size=1, write_batch_size=1)

words = ["a", None, "longer than twelve bytes"]
types = pa.table({
    "n": [1, None, 3],
    "ok": [True, False, None],
    "price": [Decimal("1.25"), None, Decimal("-300.00")],
    "at": pa.array([0, None, 10**18], pa.timestamp("ns")),
    "day": [date(2024, 2, 29), None, None],
    "plain": words,
    "large": pa.array(words, pa.large_string()),
    "view": pa.array(words, pa.string_view()),
    "coded": pa.array(words).dictionary_encode(),
    "doc": pa.array(["1", None, "{}"], pa.json_()),
    "list": [[1], [], None],
})
pq.write_table(types, "types.parquet", compression="none", use_dictionary=["coded", "price"], data_page_version="2.0",
               column_encoding={"n": "DELTA_BINARY_PACKED", "plain": "DELTA_BYTE_ARRAY"}, write_statistics=False)
with pa.ipc.new_file("types.arrow", types.schema, options=pa.ipc.IpcWriteOptions(compression="lz4")) as w:
    w.write(types)
with pa.ipc.new_stream("types.arrows", types.schema) as w:
    w.write(types)
