"""The exceptions of the package."""


class Error(Exception):
    """A statement or a job has failed. sqlstate is PostgreSQL's code for the cause, such as "42P01"."""

    __module__ = "sabot_stream"  # for tracebacks

    def __init__(self, message: str, sqlstate: str) -> None:
        super().__init__(message, sqlstate)
        self.message = message
        self.sqlstate = sqlstate

    def __str__(self) -> str:
        return f"[{self.sqlstate}] {self.message}"


class Warning(UserWarning):
    """A result may be incomplete, as when a view omits rows that its job could not process."""

    __module__ = "sabot_stream"


class Retry(OSError):
    """A function or a connector raises this for a temporary failure. Sabot repeats the call, and loses no row."""

    __module__ = "sabot_stream"
