"""Needs requirements-full.txt. Its name keeps pytest from collecting it unless it is asked to."""

import pandas
import polars
import pytest
from nbclient import NotebookClient
from nbformat.v4 import new_code_cell, new_notebook

CELLS = [
    "import os, signal, threading, sabot_stream as sabot\ndb = sabot.connect()\ndb",
    "db.run('shop.sql', until_idle=True)",
    "job = db.start('shop.sql')",
    # Jupyter interrupts the whole process group of a kernel.
    "threading.Timer(3, os.killpg, [0, signal.SIGINT]).start()\ndb.sql('select pg_sleep(600)')",
    "job.running, len(sabot._process.running)",
    "job.stop()",
    "db.sql('select nothing')",
]


def in_new_kernel(*cells):
    notebook = new_notebook(cells=[new_code_cell(source) for source in cells])
    NotebookClient(notebook, timeout=120, allow_errors=True).execute()
    return [str(cell.outputs) for cell in notebook.cells]


def test_notebook(db, sell):
    sell("north,100")
    outputs = in_new_kernel(*CELLS)
    assert "<Database .sabot>" in outputs[0]
    assert "Read all available input" in outputs[1] and "rows read: 1, ended>" in outputs[1]
    assert "\\rRunning for " in outputs[3] and "KeyboardInterrupt" in outputs[3]
    assert "(True, 1)" in outputs[4]
    assert "Stopped after checkpoint" in str(outputs)
    assert "[42703]" in outputs[6]


SETUP = """
import pandas, sabot_stream as sabot
db = sabot.connect()
sales = pandas.DataFrame({"shop": ["north", "south", "north"], "cents": [100, 50, 30]})
"""
AGENT = """
def total(key, row):
    key.state["cents"] = key.state.get("cents", 0) + row.cents
    yield {"cents": key.state["cents"] * FACTOR}
"""
RUN = """
db.run('''
    CREATE FUNCTION total(TABLE) RETURNS TABLE (cents bigint) LANGUAGE python WITH (handler = '${total}');
    CREATE MATERIALIZED VIEW totals AS SELECT * FROM total(TABLE '${sales}' PARTITION BY shop);
''', name="shop", params={"total": total, "sales": sales})
db.sql("select max(cents) as most from shop.totals").to_pylist()
"""


def test_cells_across_kernels(db):
    outputs = in_new_kernel(SETUP, AGENT, RUN, "FACTOR = 2", RUN, "FACTOR = 4", RUN)
    assert "uses 'FACTOR', which is not defined" in outputs[2]
    assert "{'most': 260}" in outputs[4]
    assert "{'most': 520}" in outputs[6]

    outputs = in_new_kernel("FACTOR = 4", SETUP, "\n\n" + AGENT, RUN, "FACTOR = None", RUN)
    assert "{'most': 520}" in outputs[3] and "changed" not in outputs[3]
    assert "TypeError" in outputs[5] and "* FACTOR}" in outputs[5]  # the traceback shows the line of the cell


@pytest.mark.parametrize("frame, want", [
    (pandas.DataFrame({"n": [1, 2, 3]}).query("n != 2"), [{"n": 1}, {"n": 3}]),
    (pandas.DataFrame({"k": ["a", "a"], "n": [1, 2]}).groupby("k").sum(), [{"n": 3, "k": "a"}]),
    (pandas.DataFrame({"k": pandas.Categorical(["a"]), "x": [float("nan")]}), [{"k": "a", "x": None}]),
    (polars.DataFrame({"k": ["a"], "tags": [["x", "y"]]}), [{"k": "a", "tags": ["x", "y"]}]),
])
def test_frames(db, frame, want):
    assert db.sql("select * from '${frame}'", params={"frame": frame}).to_pylist() == want


def test_lazy_frame(db):
    with pytest.raises(TypeError, match=r"collect\(\)"):
        db.sql("select * from '${frame}'", params={"frame": polars.LazyFrame({"n": [1]})})
