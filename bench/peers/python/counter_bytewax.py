"""The job of counter.sql for Bytewax."""

import os
from pathlib import Path

import bytewax.operators as op
from bytewax.connectors.files import FileSink, FileSource
from bytewax.dataflow import Dataflow


def numbered(n, name):
    n = (n or 0) + 1
    return n, f"{name},{n}"


flow = Dataflow("counter")
lines = op.input("read", flow, FileSource(os.environ["INPUT"]))
keyed = op.key_on("key", lines, lambda name: name)
op.output("write", op.stateful_map("count", keyed, numbered), FileSink(Path(os.environ["OUTPUT"])))
