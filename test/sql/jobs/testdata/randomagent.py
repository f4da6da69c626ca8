"""A process function that uses its state at random, and a model that runs it over plain Python objects.

As a program, it prints the rows that the function must yield for the CSV files in its arguments.
"""

import copy
import csv
import hashlib
import random
import sys
from collections import deque
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from uuid import UUID

TTL = timedelta(seconds=150)
INSTANT = datetime(2001, 2, 3, tzinfo=timezone.utc)
KEYS = ["", "$", "$5", "5", "ü\ud800", "a.b", None, b"\0", (1, "a"), INSTANT, Decimal("0.25"), *range(-3, 60)]
VALUES = [None, True, 1, 1.0, -0.0, float("nan"), 2**70, "x" * 3000, "\n", b"\xff", Decimal("1.50"), INSTANT, UUID(int=5),
          datetime.max, date.min, time(1, 2), timedelta(-1, 2, 3), (1, [2]), {3}, {"$date": 1}, {1: {"a": []}}, [], [1],
          deque([1], 2)]


def use_map(r, m):
    key, value = r.choice(KEYS), copy.deepcopy(r.choice(VALUES))
    operation = r.randrange(40)
    if operation < 16:
        m[key] = value
    elif operation < 20:
        return m.pop(key, "none")
    elif operation < 26:
        if isinstance(m.setdefault(key, []), list):
            m[key].append(value)
    elif operation < 29:
        m.update((k, operation) for k in r.sample(KEYS, 15))
    elif operation < 31:
        return sorted(map(repr, m.items()))
    elif operation < 32 and r.random() < 0.3:
        m.clear()
    elif operation < 35:
        return len(m)
    return key in m, m.get(key)


def use_list(r, q):
    operation = r.randrange(40)
    if operation < 10 or not q:
        q.append(copy.deepcopy(r.choice(VALUES)))
    elif operation < 14:
        q.extend(range(r.randrange(50)))
    elif operation < 22:
        return [q.popleft() for _ in range(r.randrange(min(30, len(q) + 1)))]
    elif operation < 26:
        return q.pop()
    elif operation < 30:
        q[r.randrange(len(q))] = [operation]
    elif operation < 33:
        return list(q)
    elif operation < 34 and r.random() < 0.3:
        q.clear()
    else:
        return q[-r.randrange(len(q))]
    return len(q)


def agent(key, row):
    r = random.Random(f"{key.now} {row and row.v}")
    seen = []
    for _ in range(r.randrange(12)):
        name = r.choice(["state", "m", "n", "q"])
        if name == "q":
            seen.append(repr(use_list(r, key.list(name))))
        else:
            seen.append(repr(use_map(r, key.state if name == "state" else key.map(name))))
    if r.random() < 0.3:
        key.timer = r.choice([None, key.now + timedelta(seconds=r.randrange(1, 200))])
    if r.random() < 0.1:
        raise ValueError("the call must leave nothing behind")
    yield {"seen": hashlib.sha1(repr(seen).encode()).hexdigest()[:8]}


class PlainKey:
    def __init__(self):
        self.state, self.collections, self.timer, self.now, self.used = {}, {}, None, None, None

    def map(self, name):
        return self.collections.setdefault(name, {})

    def list(self, name):
        return self.collections.setdefault(name, deque())


class Row:
    def __init__(self, record):
        self.k, self.at, self.v = record["k"], datetime.fromisoformat(record["at"]), int(record["v"])


def call(k, before, now, row):
    """Returns the key after a call."""
    if row is None:
        before.timer = None
    key = copy.deepcopy(before)
    if key.used is not None and now - key.used >= TTL:
        key.state, key.collections = {}, {}
    key.now = key.used = now
    try:
        for result in list(agent(key, row)):
            print(f"{k},{now},{result['seen']}")
    except ValueError:
        return before
    return key


def model(paths):
    """The last row only moves the watermark."""
    *rows, last = sorted((Row(record) for path in paths for record in csv.DictReader(open(path))), key=lambda row: row.at)
    for k in {row.k for row in rows}:
        key = PlainKey()
        for row in [row for row in rows if row.k == k] + [last]:
            while key.timer is not None and key.timer < row.at:
                key = call(k, key, key.timer, None)
            if row is not last:
                key = call(k, key, row.at, row)


if __name__ == "__main__":
    model(sys.argv[1:])
