import os
from datetime import datetime, timedelta, timezone


def label(cents):
    """Answers differently in each step, so only the stored answer can retract a row."""
    return f"{cents} as of {max(os.listdir('in/orders'))}"


def route(key, row):
    if row is None:
        yield {"says": repr(sorted(key.state.items()))}
        key.state.clear()
        return
    if not key.state:
        key.state.update(since=row.at.isoformat(), stores=[], other={"half": 0.5, "none": None, "text": "Zürich"})
        key.timer = row.at + timedelta(minutes=7)
    key.state["stores"].append(row.store)


def tally(key, row):
    if "n" in key.state:
        assert key.timer.year == 2200
    key.state["n"] = key.state.get("n", 0) + 1
    key.timer = datetime(2200, 1, 1, tzinfo=timezone.utc)
    yield {"n": key.state["n"]}


class Messages:
    """Has 100 messages for each step. Half of them repeat the ids of the step before."""

    def read(self, split, position):
        position = position or {"step": 0}
        while True:
            step, rows = position["step"], []
            if os.path.exists(f"in/orders/{step}.jsonl"):
                rows = [{"id": 50 * step + n, "step": step} for n in range(100)]
                position = {"step": step + 1}
            yield rows, position
