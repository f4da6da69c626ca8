"""Runs a process function. See process.go for its requests."""

import collections
import functools
import inspect
import itertools
import json
import re
import time
from datetime import datetime, timedelta
from types import AsyncGeneratorType

from .coroutines import is_awaitable, resolved, result_of, run_concurrently, run_without_loop
from .function import compile_body
from .usercode import SLICE_SECONDS, describe, load_handler
from .values import EPOCH, NAIVE_EPOCH, encoder, nullable, row_decoder

MICROSECOND = timedelta(microseconds=1)
MAX_RESPONSE_ROWS = 8192
MAX_RESPONSE_STATE = 4 << 20  # bytes


def row_class(title, names):
    """Returns a tuple with an attribute and an item for each name, which need not be an identifier."""
    fields = collections.namedtuple(title, [f"f{i}" for i in range(len(names))])
    index = {name: i for i, name in enumerate(names)}
    members = {name: getattr(fields, f"f{i}") for name, i in index.items() if not name.startswith("__")}
    members.update(
        __slots__=(),
        __getitem__=lambda row, at: tuple.__getitem__(row, index[at] if isinstance(at, str) else at),
        __repr__=lambda row: f"{title}({', '.join(f'{n}={v!r}' for n, v in zip(names, row))})",
        _asdict=lambda row: dict(zip(names, row)),
    )
    return type(title, (tuple,), members)


def rows_of(shape):
    """Returns a function from the JSON values of a row to its Python object."""
    make = functools.partial(tuple.__new__, row_class("Row", shape.get("names", [])))
    decode = row_decoder(shape)
    return make if decode is None else lambda values: make(decode(values))


class Key:
    """The first argument of a process function. The columns of PARTITION BY are its items and attributes."""

    __slots__ = ("state", "input_ended", "_runner", "_values", "_now", "_timer")

    def __getattr__(self, name):
        if name.startswith("_") and name in Key.__slots__:
            raise AttributeError(name)
        try:
            return self[name]
        except KeyError:
            raise AttributeError(f"the key has no column {name!r}") from None

    def __getitem__(self, name):
        return self._runner.key_of(self._values)[name]

    def __repr__(self):
        return "Key" + repr(self._runner.key_of(self._values))[len("Row"):]

    @property
    def now(self):
        """The time of the row, or the time for which the timer was set."""
        return self._runner.epoch + timedelta(0, 0, self._now)

    @property
    def timer(self):
        return None if self._timer is None else self._runner.epoch + timedelta(0, 0, self._timer)

    @timer.setter
    def timer(self, at):
        if at is not None and not isinstance(at, datetime):
            raise TypeError(f"key.timer must be a datetime or None, not {type(at).__name__}")
        is_naive = at is not None and at.tzinfo is None and at != datetime.max  # which is "never" in any zone
        if is_naive and self._runner.epoch.tzinfo is not None:
            raise TypeError("key.timer needs a datetime with a time zone, because key.now has one: add a timedelta "
                            "to key.now")
        self._timer = None if at is None else (at - (EPOCH if at.tzinfo else NAIVE_EPOCH)) // MICROSECOND


def not_json(value):
    hint = ": store its isoformat()" if hasattr(value, "isoformat") else ""
    raise TypeError(f"key.state can hold only JSON values, not {type(value).__name__}{hint}")


# JSON writes a number, a boolean or None as a string if it is the key of a dictionary.
MAYBE_CONVERTED_KEY = re.compile(r'[{,]"(?:-?[0-9][^"]*|true|false|null)":').search


def check_keys(value):
    """Fails for a key that is not a string, because the next call would not find it."""
    if isinstance(value, dict):
        for name in value:
            if not isinstance(name, str):
                raise TypeError(f"the keys in key.state must be strings, unlike {name!r}: convert them with str()")
        value = value.values()
    for child in value:
        if isinstance(child, (dict, list, tuple)):
            check_keys(child)


def state_encoder():
    """Returns json.dumps for a state. The public function builds an encoder for each call, which triples its cost."""
    if json.encoder.c_make_encoder is None:
        return json.JSONEncoder(default=not_json, separators=(",", ":"), allow_nan=False).encode
    parts = json.encoder.c_make_encoder(
        None, not_json, json.encoder.encode_basestring_ascii, None, ":", ",", False, False, False)
    return lambda state: "".join(parts(state, 0))


class Runner:
    def __init__(self, definition):
        handler = definition["handler"]
        if handler["name"]:
            self.code = load_handler(handler)
            try:
                inspect.signature(self.code).bind("key", "row")
            except TypeError as e:
                raise TypeError(f"{handler['name']} must take the arguments key and row: {e}") from None
        else:
            self.code = compile_body(definition["name"], ["key", "row"], definition["body"])
        self.key_of, self.row_of = rows_of(definition["keys"]), rows_of(definition["columns"])
        self.names = definition["result"].get("names", [])
        self.encoders = [nullable(encoder(c, is_strict=True)) for c in definition["result"].get("children", [])]
        self.epoch = NAIVE_EPOCH if definition["local"] else EPOCH
        self.ttl, self.max_state = definition["ttl"], definition["max_state"]
        self.concurrency = definition["concurrency"]
        self.load, self.dump = json.JSONDecoder().raw_decode, state_encoder()

    def encode(self, row):
        if isinstance(row, dict):
            missing = [name for name in self.names if name not in row]
            if missing:
                raise ValueError(f"the yielded row lacks the column {missing[0]!r}")
            values = [row[name] for name in self.names]
        elif isinstance(row, (tuple, list)) and not hasattr(row, "_asdict"):
            if len(row) != len(self.names):
                raise ValueError(f"the yielded row has {len(row)} values, not {len(self.names)}")
            values = row
        elif all(hasattr(row, name) for name in self.names):
            values = [getattr(row, name) for name in self.names]
        else:
            raise TypeError(f"a row must be a dict with the columns {', '.join(self.names)}, not {row!r:.60}")
        return [encode(v) for encode, v in zip(self.encoders, values)]

    def collect(self, rows):
        """Encodes the rows that a call yields or returns."""
        if rows is None:
            return ()
        if isinstance(rows, (dict, str, bytes)) or not hasattr(rows, "__iter__"):
            raise TypeError(f"a process function must yield its rows, but has returned {rows!r:.60}")
        encoded = []
        for row in rows:
            try:
                encoded.append(self.encode(row))
            except Exception as e:
                if inspect.isgenerator(rows):
                    rows.throw(e)  # so that the traceback shows the yield
                raise
        return encoded

    async def collect_async(self, rows):
        """Like collect, for the result of an async def."""
        rows = await resolved(rows)
        if not isinstance(rows, AsyncGeneratorType):
            return self.collect(rows)
        encoded = []
        async for row in rows:
            try:
                encoded.append(self.encode(row))
            except Exception as e:
                await rows.athrow(e)  # as in collect
                raise
        return encoded

    def state_after(self, key, is_timer):
        """Checks the key after a call, and returns its state as text."""
        if is_timer and key._timer is not None and key._timer <= key._now:
            raise ValueError(f"the timer has fired at {key.now}, so its next time must be later than that")
        if not isinstance(key.state, dict):
            raise TypeError(f"key.state must remain a dict, not {type(key.state).__name__}")
        state = self.dump(key.state) if key.state else ""
        if MAYBE_CONVERTED_KEY(state):
            check_keys(key.state)
        if len(state) > self.max_state:
            raise ValueError(f"key.state has {len(state)} bytes as JSON, and the limit is {self.max_state}")
        return state

    def call(self, request):
        batch = Batch(self, request)
        if self.concurrency > 1:
            run_concurrently(batch.work, min(self.concurrency, len(request["states"])))
        else:
            run_without_loop(batch.work())
        return min(batch.unfinished, default=len(batch.states)), batch.states, batch.output, batch.failures


class Batch:
    """The calls of one request. A worker takes one key at a time, so the calls of a key never overlap."""

    def __init__(self, runner, request):
        self.runner, self.until, self.ended = runner, request["until"], request["ended"]
        self.times = request["times"]
        self.rows = list(zip(*request["columns"])) or [()] * len(self.times)  # a table may have no columns
        firsts = itertools.accumulate((state[3] for state in request["states"]), initial=0)
        self.keys = enumerate(zip(zip(*request["keys"]), request["states"], firsts))
        self.deadline = 0 if request["single"] else time.monotonic() + SLICE_SECONDS
        self.is_full, self.state_bytes = False, 0
        self.states, self.output, self.failures = [], [], []
        self.unfinished = []  # the keys that have calls left

    async def work(self):
        """Makes calls until the response is full. It waits only if the function has a concurrency."""
        runner, times, rows, output, clock = self.runner, self.times, self.rows, self.output, time.monotonic
        code, load, row_of, ttl = runner.code, runner.load, runner.row_of, runner.ttl
        key = Key()
        key._runner, key.input_ended = runner, self.ended
        if self.is_full:  # the other workers have not had to wait
            return
        for index, (key._values, (state, used, timer, count), first) in self.keys:
            self.states.append(None)
            taken, is_called, has_fired = 0, False, False
            while True:
                if timer is not None and timer < (times[first + taken] if taken < count else self.until):
                    if self.ended and has_fired:
                        break
                    now, values = timer, None
                elif taken < count:
                    now, values = times[first + taken], rows[first + taken]
                else:
                    break
                if self.is_full:
                    self.unfinished.append(index)
                    break
                if values is None:
                    timer, has_fired = None, True
                else:
                    taken += 1
                key._now, key._timer = now, timer
                try:
                    # Each call parses the stored text. That undoes a failed call, and keeps results independent
                    # of batches.
                    key.state = load(state)[0] if state and not (ttl and now - used >= ttl) else {}
                    result = code(key, None if values is None else row_of(values))
                    if type(result) is not AsyncGeneratorType and not is_awaitable(type(result)):
                        results = runner.collect(result)
                    elif runner.concurrency > 1:
                        results = await runner.collect_async(result)
                    else:
                        results = result_of(runner.collect_async(result))
                    state = runner.state_after(key, values is None)
                    timer, used, is_called = key._timer, now if used is None else max(used, now), True
                    for row in results:
                        output.append((index, row))
                except (Exception, SystemExit) as e:
                    self.failures.append((index, -1 if values is None else taken - 1, now, describe(e)))
                if clock() > self.deadline or len(output) > MAX_RESPONSE_ROWS:
                    self.is_full = True
            self.states[index] = (state if is_called else None, used, timer, taken)
            self.state_bytes += len(state)
            if self.is_full or self.state_bytes > MAX_RESPONSE_STATE:
                return
