"""The calls on a bucket."""

from __future__ import annotations

import contextlib
import operator
import os
from collections.abc import Generator, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from ._arguments import bind_flags, option_flags, param_flags
from ._display import Display
from ._errors import Error
from ._job import Job
from ._process import Process
from ._results import Commit, commit_of, read_table, with_decimals

if TYPE_CHECKING:
    import pyarrow

LOG_SECONDS = 2  # between the lines with the progress of a statement in a log


def connect(bucket: str | os.PathLike[str] | None = None, *, quiet: bool = False) -> Database:
    """Returns the jobs of a bucket: a URL, or a folder, which is created. The default is $SABOT_BUCKET or .sabot.

    With quiet, calls show neither progress nor notices.
    """
    if bucket is None:
        return Database(None, quiet)
    location = os.fspath(bucket)
    if "://" not in location:
        os.makedirs(location, exist_ok=True)
    return Database(location, quiet)


class Database:
    """The jobs of a bucket, each of which is a schema with its views. It holds no resources. Threads may share it.

    The options of its methods are the flags of sabot run or sabot sql: memory="1GiB" stands for --memory=1GiB.
    """

    def __init__(self, bucket: str | None, quiet: bool) -> None:
        self._bucket = bucket
        self._quiet = quiet

    def __repr__(self) -> str:
        location = self._bucket or os.environ.get("SABOT_BUCKET") or ".sabot"
        scheme, separator, rest = location.partition("://")
        if separator:  # without credentials
            location = f"{scheme}://{rest.partition('?')[0].rpartition('@')[2]}"
        return f"<Database {location}>"

    def run(self, script: str | os.PathLike[str], *, params: Mapping[str, object] | None = None,
            until_idle: bool = False, **options: object) -> Job:
        """Runs the job in a file until its input ends or, with until_idle, until it has read all that is available.

        Ctrl-C stops the job after a final checkpoint. The next run resumes from there.
        """
        return self._job(script, params, until_idle, options)._launch(in_background=False)

    def start(self, script: str | os.PathLike[str], *, params: Mapping[str, object] | None = None,
              until_idle: bool = False, **options: object) -> Job:
        """Is like run, but returns once the job has started. The job runs until Job.stop, or until Python exits."""
        return self._job(script, params, until_idle, options)._launch(in_background=True)

    def _job(self, script: str | os.PathLike[str], params: Mapping[str, object] | None, until_idle: bool,
             options: Mapping[str, object]) -> Job:
        flags = self._flags(params, {"until_idle": until_idle or None, **options})
        return Job([*flags, "--", os.fspath(script)], self._quiet)

    def sql(self, statements: str, /, *values: object, params: Mapping[str, object] | None = None,
            **options: object) -> pyarrow.Table:
        """Runs statements in a new session, and returns the result of the last query, or a table without columns.

        The values are those of $1, $2 and so on in the last statement.
        """
        import pyarrow

        result = pyarrow.table({})
        with contextlib.closing(self._results(statements, values, params, options)) as results:
            for result in results:
                pass
        return with_decimals(result)

    def create_view(self, name: str, query: str, *, replace: bool = False) -> None:
        """Adds a materialized view such as "shop.big" to a running job, and waits until it is built.

        The job's script must have SET client_views = true. The name is SQL, so it may need double quotes.
        """
        if "." not in name:  # the view would vanish with the session
            raise ValueError(f"the name of a view must begin with its job, as in shop.{name}")
        self.sql(f"create {'or replace ' if replace else ''}materialized view {name} as\n{query}")

    def subscribe(self, query: str, /, *values: object, after: int | None = None,
                  params: Mapping[str, object] | None = None, **options: object) -> Generator[Commit, None, None]:
        """Yields the rows of a view or a query as one commit, and then its changes, until the generator is closed.

        With after, it yields only the changes since that checkpoint.
        """
        statement = "subscribe " + query.rstrip().removesuffix(";")
        if after is not None:
            statement += f"\nafter {operator.index(after)}"
        with contextlib.closing(self._results(statement, values, params, options)) as results:
            for changes in results:
                commit = commit_of(changes)
                if commit is not None:
                    yield commit
        raise Error("the subscription was stopped by a signal", "57014")  # which is its normal end in a shell

    def _results(self, statements: str, values: Sequence[object], params: Mapping[str, object] | None,
                 options: Mapping[str, object]) -> Generator[pyarrow.Table, None, None]:
        """Yields each result of a script. The program ends when the generator does."""
        display = Display(self._quiet, LOG_SECONDS)

        def on_event(record: dict[str, Any]) -> None:
            if record.get("event") == "progress":
                display.progress(record["msg"])

        text = statements.encode()
        process = Process("sql", ["--arrow", *self._flags(params, options), *bind_flags(values)], display, on_event)
        try:
            process.send(text)
            while True:
                process.await_output()
                table = read_table(process.stdout)
                if table is None:
                    break
                yield table
            process.wait()
            process.check()
        finally:
            process.stdout.close()  # the program may be blocked in a write
            process.stop()

    def _flags(self, params: Mapping[str, object] | None, options: Mapping[str, object]) -> list[str]:
        return option_flags({"bucket": self._bucket, **options}) + param_flags(params)
