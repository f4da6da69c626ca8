"""Needs requirements-full.txt. Its name keeps pytest from collecting it unless it is asked to."""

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


def test_notebook(db, sell):
    sell("north,100")
    notebook = new_notebook(cells=[new_code_cell(source) for source in CELLS])
    NotebookClient(notebook, timeout=120, allow_errors=True).execute()
    outputs = [str(cell.outputs) for cell in notebook.cells]
    assert "<Database .sabot>" in outputs[0]
    assert "Read all available input" in outputs[1] and "rows read: 1, ended>" in outputs[1]
    assert "\\rRunning for " in outputs[3] and "KeyboardInterrupt" in outputs[3]
    assert "(True, 1)" in outputs[4]
    assert "Stopped after checkpoint" in str(outputs)
    assert "[42703]" in outputs[6]
