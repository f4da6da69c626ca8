"""Handlers whose input and output are files in a folder."""

import asyncio
import ctypes
import json
import os
import time
import uuid
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from pathlib import Path

import sabot_stream as sabot


class Lines:
    """Follows the files NAME.log, which have a JSON object on each line."""

    def __init__(self, folder, size="1"):
        self.folder, self.size = Path(folder), int(size)

    def splits(self):
        return sorted(path.stem for path in self.folder.glob("*.log"))

    def read(self, split, position):
        position = position or 0
        while True:
            lines = (self.folder / f"{split}.log").read_text().split("\n")[position:-1]
            for i in range(0, len(lines), self.size):
                rows = [json.loads(line) for line in lines[i:i + self.size]]
                position += len(rows)
                yield rows, position
            yield [], position


class Queue:
    """Delivers each file NAME.msg in every instance, until it is acknowledged."""

    def __init__(self, folder, ends=""):
        self.folder, self.ends, self.pending = Path(folder), ends, []

    def read(self, split, position):
        seen = set()
        while True:
            paths = sorted(set(self.folder.glob("*.msg")) - seen)
            seen.update(paths)
            if paths:
                position = uuid.uuid4().hex
                self.pending.append((position, paths))
            yield [json.loads(path.read_text()) for path in paths], position
            if self.ends:
                return

    def committed(self, split, position):
        while position in dict(self.pending):
            for path in self.pending.pop(0)[1]:
                path.unlink(missing_ok=True)


class Files:
    """Writes each output to a file with its id."""

    def __init__(self, folder):
        self.folder = Path(folder)
        self.folder.mkdir(exist_ok=True)

    def write(self, output_id, rows):
        temporary = self.folder.parent / uuid.uuid4().hex
        temporary.write_text("".join(self.format(row) + "\n" for row in rows))
        temporary.rename(self.folder / f"{output_id}.jsonl")

    def format(self, row):
        return json.dumps(row, default=repr, separators=(",", ":"))


class Values:
    def read(self, split, position):
        assert split is None and position is None
        yield [
            {"n": 1, "at": datetime(2026, 1, 2, 3, tzinfo=timezone(timedelta(hours=1))), "day": date(2026, 1, 2),
             "price": Decimal("1.50"), "raw": b"\0\xff", "doc": {"a": Decimal("1.10")}, "tags": ("x", None),
             "wait": timedelta(1, 2, 3), "f": 0.5, "name": uuid.UUID(int=1)},
            {"n": 2, "doc": '{"a":\n[1]}', "name": b"text", "other": 1},
            {"n": "three"},
            {"n": 4, "doc": '1, "n": 5'},
            {"n": 5, "f": float("nan")},
            {"n": 6, "at": "infinity"},
            {"n": 7, "name": "\udc80"},
        ], 1


class Many:
    def read(self, split, position):
        print("printing does no harm")
        yield [{"n": n} for n in range(20000)], 1


class Busy:
    def read(self, split, position):
        while True:
            position = (position or 0) + 1
            yield [{"at": datetime.now(timezone.utc)}], position


class Faulty:
    """Yields the numbers from 1 to 3, with a fault before the last one for as long as a file exists."""

    def __init__(self, fault, marker, password=""):
        self.fault, self.marker, self.password = fault, Path(marker), password

    def read(self, split, position):
        yield [], None
        for n in range((position or 0) + 1, 4):
            if n == 3 and self.marker.exists():
                yield getattr(self, self.fault)()
            yield [{"n": n}], n

    def retry(self):
        raise sabot.Retry("the server is busy")

    def refused(self):
        raise ConnectionRefusedError("no server")

    def raises(self):
        raise ValueError("cannot log in with " + self.password)

    def hangs(self):
        time.sleep(1000)

    def leaks(self):
        kept = []
        while len(kept) < 2000:
            kept.append(b"x" * (1 << 20))
            time.sleep(0.002)

    def dies(self):
        os.abort()

    def no_pair(self):
        return [{"n": 3}]

    def no_list(self):
        return {"n": 3}, 3

    def no_dict(self):
        return [(3,)], 3

    def no_json(self):
        return [], object()

    def too_long(self):
        return [], "x" * 70000

    def no_key(self):
        return [{"n": 3, "_op": "delete"}], 3


class NeverAcknowledges:
    def read(self, split, position):
        for n in range(position or 0, 1 << 60):
            yield [{"n": n}], n + 1

    def committed(self, split, position):
        raise KeyError("no such receipt")


class Generator:
    def write(self, output_id, rows):
        yield


class AsyncQueue(Queue):
    async def splits(self):
        await asyncio.sleep(0)
        return ["only"]

    async def read(self, split, position):
        for step in super().read(split, position):
            await asyncio.sleep(0)
            yield step

    async def committed(self, split, position):
        await asyncio.sleep(0)
        super().committed(split, position)


class AsyncFiles(Files):
    async def write(self, output_id, rows):
        await asyncio.sleep(0)
        super().write(output_id, rows)


class Picky(Files):
    """Fails on a negative n. The text of the file "policy" stands for a correction of its code."""

    def write(self, output_id, rows):
        if any(row["n"] < 0 for row in rows) and self.policy() != "accept":
            raise ValueError("no, thanks")
        super().write(output_id, rows)

    def refuse(self, row):
        if row["n"] < 0 and self.policy() == "refuse":
            return "it is negative"

    def policy(self):
        return (self.folder.parent / "policy").read_text()


class Neighbors(Faulty):
    """The split "faulty" is Faulty. Any other has the numbers below its limit, which is the size of a file."""

    def splits(self):
        return ["faulty"]

    def read(self, split, position):
        if split == "faulty":
            try:
                yield from super().read(split, position)
            finally:
                self.marker.with_name("closed").touch()
            return
        position = position or 0
        while True:
            numbers = range(position, self.marker.with_name("limit").stat().st_size)
            position += len(numbers)
            yield [{"n": n} for n in numbers], position

    def blocks(self):
        self.marker.with_name("blocked").touch()
        while self.marker.exists():
            time.sleep(0.01)
        return [], None

    def holds_the_lock(self):
        ctypes.PyDLL(None).sleep(1000)


class AsyncNeighbors(Neighbors):
    def __init__(self, **args):
        super().__init__(**args)
        self.loop = asyncio.get_event_loop()

    async def read(self, split, position):
        for step in super().read(split, position):
            assert asyncio.get_running_loop() is self.loop
            yield step


class Endless:
    """Always has a row. The input has as many numbers as a file has bytes, and negative ones fill the gaps."""

    def __init__(self, path):
        self.path = Path(path)

    def read(self, split, position):
        n, fillers = position or (0, 0)
        while True:
            time.sleep(0.001)
            if n < self.path.stat().st_size:
                n += 1
                yield [{"n": n}], (n, fillers)
            else:
                fillers += 1
                yield [{"n": -fillers}], (n, fillers)

    def end_position(self, split, position):
        return self.path.stat().st_size, 0


class Unordered:
    def read(self, split, position):
        while True:
            yield [{"n": 1}], {"page": 1}

    def end_position(self, split, position):
        return {"page": 2}
