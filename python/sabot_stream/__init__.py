"""Runs Sabot's jobs, and queries their views.

    import sabot_stream as sabot

    db = sabot.connect()
    db.run("shop.sql", until_idle=True)
    table = db.sql("select * from shop.totals where shop = $1", "north")

Each call runs the sabot program in this package. Handlers import the package for Retry, so it
loads pyarrow only when a query needs it.
"""

from ._database import Database, connect
from ._errors import Error, Retry, Warning
from ._job import Job
from ._results import Commit

__all__ = ["Commit", "Database", "Error", "Job", "Retry", "Warning", "connect"]
