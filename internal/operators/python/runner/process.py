"""Runs a process function. See process.go for its requests."""

import functools
import inspect
import itertools
import time
from collections.abc import Mapping
from datetime import datetime, timedelta
from types import AsyncGeneratorType, GeneratorType

from .coroutines import is_awaitable, resolved, result_of, run_concurrently, run_without_loop
from .function import compile_body
from .state import List, Map, State
from .store import Store
from .usercode import SLICE_SECONDS, describe, is_retry, load_handler
from .values import EPOCH, NAIVE_EPOCH, BaseRow, encoder, nullable, row_class, row_decoder

MICROSECOND = timedelta(microseconds=1)
MAX_RESPONSE_ROWS = 8192


def rows_of(shape):
    """Returns a function from the JSON values of a row to its Python object."""
    make = functools.partial(tuple.__new__, row_class(*shape.get("names", [])))
    decode = row_decoder(shape)
    return make if decode is None else lambda values: make(decode(values))


class Key:
    """The first argument of a process function. The columns of PARTITION BY are its items and attributes."""

    __slots__ = ("state", "input_ended", "_runner", "_values", "_now", "_timer", "_state")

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

    def map(self, name):
        """Returns the key's map with a name. It is empty at first."""
        return self._state.child(Map, name)

    def list(self, name):
        """Returns the key's list with a name. It is empty at first."""
        return self._state.child(List, name)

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
        self.ttl, self.concurrency, self.time = definition["ttl"], definition["concurrency"], definition["time"]

    def encode(self, row):
        if isinstance(row, BaseRow):  # whose methods must not pass for missing columns
            row = dict(zip(row._fields, row))
        if isinstance(row, (dict, Mapping)):  # the test for dict is faster
            missing = [name for name in self.names if name not in row and name != self.time]
            if missing:
                raise ValueError(f"the yielded row lacks the column {missing[0]!r}")
            values = [row.get(name) for name in self.names]
        elif isinstance(row, (tuple, list)) and not hasattr(row, "_asdict"):
            if len(row) != len(self.names):
                raise ValueError(f"the yielded row has {len(row)} values, not {len(self.names)}")
            values = row
        elif all(hasattr(row, name) for name in self.names):
            values = [getattr(row, name) for name in self.names]
        else:
            raise TypeError(f"a row must be a dict with the columns {', '.join(self.names)}, not {row!r:.60}")
        return [encode(v) for encode, v in zip(self.encoders, values)]

    def omit_time(self, results):
        """Leaves the event time of some encoded rows to the job."""
        if self.time:
            for values in results:
                values[self.names.index(self.time)] = None

    def collect(self, rows):
        """Encodes the rows that a call yields or returns."""
        if rows is None:
            return ()
        if type(rows) is not GeneratorType and (isinstance(rows, (Mapping, str, bytes)) or not hasattr(rows, "__iter__")):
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

    def call(self, request):
        batch = Batch(self, request)
        if self.concurrency > 1:
            run_concurrently(batch.work, min(self.concurrency, len(request["states"])))
        else:
            run_without_loop(batch.work())
        done = min(batch.unfinished, default=len(batch.states))
        return done, batch.states, batch.output, batch.failures, batch.store.drops, batch.store.writes, batch.retry


class Batch:
    """The calls of one request. A worker takes one key at a time, so the calls of a key never overlap."""

    def __init__(self, runner, request):
        self.runner, self.until, self.ended = runner, request["until"], request["ended"]
        self.times, self.is_ordered = request["times"], request["ordered"]
        self.rows = list(zip(*request["columns"])) or [()] * len(self.times)  # a table may have no columns
        firsts = itertools.accumulate((state[3] for state in request["states"]), initial=0)
        self.keys = enumerate(zip(zip(*request["keys"]), request["states"], firsts))
        self.store = Store(self.rows, request["states"])
        self.deadline = 0 if request["single"] else time.monotonic() + SLICE_SECONDS
        self.is_full = False
        self.states, self.output, self.failures = [], [], []
        self.unfinished = []  # the keys that have calls left
        self.retry = ""  # why some call must be repeated

    async def work(self):
        """Makes calls until the response is full. It waits only if the function has a concurrency."""
        runner, times, rows, output, clock = self.runner, self.times, self.rows, self.output, time.monotonic
        code, row_of, ttl, store = runner.code, runner.row_of, runner.ttl, self.store
        key = Key()
        key._runner, key.input_ended = runner, self.ended
        if self.is_full:  # the other workers have not had to wait
            return
        for index, (key._values, (document, used, timer, count), first) in self.keys:
            self.states.append(None)
            may_miss = "$" in document
            state = key._state = State(document, store, index)
            row, end, has_fired = first, first + count, False
            while True:
                if row < end:  # only the job may fire a timer of the clock, because it knows whether input is waiting
                    is_timer = timer is not None and self.is_ordered and timer < times[row]
                elif timer is None or (self.ended and has_fired):
                    break
                elif timer < self.until or (self.is_ordered and used is not None and timer < used):
                    is_timer = True
                else:
                    break
                if self.is_full:
                    self.unfinished.append(index)
                    break
                now = key._now = timer if is_timer else times[row]
                if ttl and used is not None and now - used >= ttl:
                    store.drop(index, "")
                    state = key._state = State({}, store, index)
                if may_miss:
                    store.current[index] = None if is_timer else row
                key.state, key._timer = state, None if is_timer else timer
                try:
                    result = code(key, None if is_timer else row_of(rows[row]))
                    if type(result) is not AsyncGeneratorType and not is_awaitable(type(result)):
                        results = runner.collect(result)
                    elif runner.concurrency > 1:
                        results = await runner.collect_async(result)
                    else:
                        results = result_of(runner.collect_async(result))
                    if is_timer and key._timer is not None and key._timer <= now:
                        raise ValueError(f"the timer has fired at {key.now}, so its next time must be later than that")
                    if key.state is not state:
                        state.replace(key.state)
                    state.commit()
                    timer, used = key._timer, now if used is None or now > used else used
                    if is_timer and now < used:  # the timer was set in the past, where its rows would be late
                        now = used
                        runner.omit_time(results)
                    for values in results:
                        output.append((index, now, values))
                except BaseException as e:
                    state.roll_back()
                    if is_retry(e):
                        self.retry, self.is_full = describe(e), True
                        continue
                    self.failures.append((index, -1 if is_timer else row - first, now, describe(e)))
                    if is_timer:
                        timer = None
                if is_timer:
                    has_fired = True
                else:
                    row += 1
                if clock() > self.deadline or len(output) > MAX_RESPONSE_ROWS:
                    self.is_full = True
            self.states[index] = (state.save(), used, timer, row - first)
            if self.is_full:
                return
