"""Runs the handler of a source or a sink. See connectors/python/doc.go for its requests."""

import base64
import inspect
import json
import traceback
from collections.abc import Mapping

from .coroutines import items_of, result_of
from .messages import dump_row
from .usercode import causes_of, describe, load_handler
from .values import row_decoder

MAX_POSITION = 64 << 10  # bytes
OP = "_op"


class ContractError(TypeError):
    """The handler has returned something else than it should."""

    __module__ = "builtins"  # which a traceback omits


def kind_of(value):
    return "None" if value is None else f"a value of type {type(value).__name__}"


def finish(method, result):
    """Awaits the result of a call. It fails for a generator, which has not run and so would lose its rows."""
    result = result_of(result)
    if inspect.isgenerator(result) or inspect.isasyncgen(result):
        raise ContractError(f"{method} has returned {kind_of(result)}, but must not be a generator")


def in_microseconds(table):
    """Truncates the nanoseconds of timestamps, which pandas writes and a datetime cannot hold."""
    import pyarrow

    columns = [c.cast(pyarrow.timestamp("us", c.type.tz), safe=False) if pyarrow.types.is_timestamp(c.type) else c
               for c in table.columns]
    return type(table).from_arrays(columns, names=table.schema.names)


def as_dicts(rows):
    if hasattr(rows, "to_pylist"):  # a table or a batch of pyarrow
        rows = in_microseconds(rows)
        try:
            rows = rows.to_pylist(maps_as_pydicts="strict")
        except TypeError:  # before version 20
            rows = rows.to_pylist()
    if not isinstance(rows, (list, tuple)):
        raise ContractError(f"the rows must be a list of dictionaries or an Arrow table, but are {kind_of(rows)}")
    for row in rows:
        if not isinstance(row, (dict, Mapping)):  # the test for dict is faster
            raise ContractError(f"a row must be a dictionary, but is {kind_of(row)}")
    return rows


def dump_position(position):
    try:
        text = json.dumps(position, allow_nan=False, separators=(",", ":"))
    except (TypeError, ValueError) as e:
        raise ContractError(f"a position must be a JSON value: {e}") from None
    if len(text) > MAX_POSITION:
        raise ContractError(f"a position has {len(text)} bytes, but may have at most 64 KiB")
    return text


def is_at(position, end):
    """Reports whether a position has reached an end. Both are JSON texts, so that a tuple is like a list."""
    position, end = json.loads(position), json.loads(end)
    if end is None or position is None:
        return end is None
    try:
        return position >= end
    except TypeError:
        raise ContractError(f"with end_position, positions must be numbers, strings or lists of those, but "
                            f"{position!r:.60} cannot be compared with the end {end!r:.60}") from None


class Runner:
    def __init__(self, definition):
        name, method = definition["handler"]["name"], definition["requires"]
        self.handler, self.args = load_handler(definition["handler"]), definition.get("args", {})
        if not inspect.isclass(self.handler) or not hasattr(self.handler, method):
            raise TypeError(f"{name} must be a class with the method {method}")
        try:
            inspect.signature(self.handler).bind(**self.args)
        except TypeError as e:
            raise TypeError(f"{name} does not fit the table's args: {e}") from None
        except ValueError:  # it has no signature
            pass
        self.has_key = definition["has_key"]
        self.pyarrow = __import__("pyarrow.ipc") if definition["takes_arrow"] else None
        columns = definition.get("columns", {})
        self.kinds = {n: c["kind"] for n, c in zip(columns.get("names", []), columns.get("children", []))}
        self.has_documents = "json" in self.kinds.values()
        self.instance = self.generator = self.steps = None

    def call(self, request):
        if request["call"] == "methods":
            optional = "splits", "committed", "end_position", "refuse"
            return {"methods": [m for m in optional if hasattr(self.handler, m)]}
        try:
            if self.instance is None:
                self.instance = self.handler(**self.args)
            return getattr(self, request["call"])(request) or {}
        except BaseException as e:
            message, frame = describe(e), self.frame_of_read()
            if isinstance(e, ContractError) and frame and request["call"] == "read":  # show the yield
                message += "\n" + "".join(traceback.format_stack(frame, 1)).rstrip()
            self.instance = self.generator = self.steps = None  # their connections may be broken
            return {"error": message, "transient": any(isinstance(cause, OSError) for cause in causes_of(e))}

    def frame_of_read(self):
        return getattr(self.generator, "gi_frame", None) or getattr(self.generator, "ag_frame", None)

    def splits(self, _):
        if not hasattr(self.handler, "splits"):
            return None
        ids = result_of(self.instance.splits())
        if isinstance(ids, str) or not hasattr(ids, "__iter__"):
            raise ContractError(f"splits must return a list of strings, but has returned {kind_of(ids)}")
        ids = list(ids)
        for split in ids:
            if not isinstance(split, str) or not split:
                raise ContractError(f"the id of a split must be a string that is not empty, but is {split!r:.60}")
        return {"splits": list(dict.fromkeys(ids))}

    def place(self, request):
        """Returns the split and the position of a request."""
        split = request["split"] if hasattr(self.handler, "splits") else None
        return split, json.loads(request.get("position", "null"))

    def read(self, request):
        if self.steps is None:
            steps = self.generator = result_of(self.instance.read(*self.place(request)))
            if inspect.isasyncgen(steps):
                steps = items_of(steps)
            if not hasattr(steps, "__iter__"):
                raise ContractError(f"read must yield (rows, position), but has returned {kind_of(steps)}")
            self.steps = iter(steps)
        for step in self.steps:
            if not isinstance(step, tuple) or len(step) != 2:
                raise ContractError(f"read must yield (rows, position), but has yielded {kind_of(step)}")
            rows, position = as_dicts(step[0]), step[1]
            response = self.dump_rows(rows)
            if rows or position is not None:  # "yield [], None" cannot mean to start over
                response["position"] = dump_position(position)
                response["at_end"] = "end" in request and is_at(response["position"], request["end"])
            return response
        return {"ended": True}

    def end_position(self, request):
        end = dump_position(result_of(self.instance.end_position(*self.place(request))))
        return {"end": end, "at_end": is_at(request.get("position", "null"), end)}

    def dump_rows(self, rows):
        texts, deletes, problems = [], {}, {}
        for i, row in enumerate(rows):
            if OP in row and OP not in self.kinds:
                if self.is_delete(row[OP]):
                    deletes[i] = True
                row = {name: value for name, value in row.items() if name != OP}
            try:
                text = dump_row(row, self.kinds, self.has_documents)
                if "\\ud" in text:  # a lone surrogate would arrive as U+FFFD
                    json.dumps(json.loads(text), ensure_ascii=False).encode()
                texts.append(text)
            except (ValueError, RecursionError) as e:
                texts.append(repr(row))
                problems[i] = str(e)
        return {"rows": texts, "deletes": deletes, "problems": problems}

    def is_delete(self, op):
        if op not in (None, "insert", "update", "delete"):
            raise ContractError(f"_op must be 'insert', 'update' or 'delete', but is {op!r:.60}")
        if op in ("update", "delete") and not self.has_key:
            raise ContractError(f"a row has the _op {op!r}, but the table has no PRIMARY KEY")
        return op == "delete"

    def committed(self, request):
        finish("committed", self.instance.committed(*self.place(request)))

    def write(self, request):
        rows = self.arrow_table(request) if self.pyarrow else self.dicts(request)
        finish("write", self.instance.write(request["output"], rows))

    def refuse(self, request):
        problems = {}
        for i, row in enumerate(as_dicts(self.arrow_table(request)) if self.pyarrow else self.dicts(request)):
            if self.has_key and row[OP] == "delete":  # it may have only its key, and must not be lost
                continue
            reason = result_of(self.instance.refuse(row))
            if reason is not None and not (isinstance(reason, str) and reason):
                raise ContractError(f"refuse must return a reason as a string, or None, but has returned {reason!r:.60}")
            if reason:
                problems[i] = reason.encode(errors="replace").decode()
        return {"problems": problems}

    def arrow_table(self, request):
        table = self.pyarrow.ipc.open_stream(base64.b64decode(request["arrow"])).read_all()
        if self.has_key and OP not in table.column_names:
            table = table.append_column(OP, self.pyarrow.repeat("insert", len(table)))
        return table

    def dicts(self, request):
        names, decode = request["shape"]["names"], row_decoder(request["shape"])
        rows = [dict(zip(names, values if decode is None else decode(values))) for values in zip(*request["rows"])]
        if self.has_key and OP not in names:
            for row in rows:
                row[OP] = "insert"
        return rows
