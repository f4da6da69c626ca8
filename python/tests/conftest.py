"""These tests run against the installed wheel. TestWheel in test/docs builds and installs it."""

import time
from pathlib import Path

import pytest
import sabot_stream as sabot
from sabot_stream import _process

SHOP = """
SET client_views = true;
CREATE TABLE sales (shop text, cents int) WITH (connector = 'file', url = 'in/*.csv', watch = '50ms');
CREATE MATERIALIZED VIEW totals WITH (history = '1h') AS SELECT shop, sum(cents) AS cents FROM sales GROUP BY shop;
"""


@pytest.fixture
def db(tmp_path, monkeypatch):
    """An empty bucket in the working folder. The test must leave no process behind."""
    monkeypatch.chdir(tmp_path)
    yield sabot.connect()
    left = [process for process in _process.running if process.is_running]
    _process.stop_all()
    assert not left


@pytest.fixture
def sell(db):
    """Writes shop.sql, and returns a function that adds a file to its input."""
    Path("shop.sql").write_text(SHOP)
    Path("in").mkdir()

    def add(*rows):
        Path("next").write_text("\n".join(["shop,cents", *rows, ""]))
        Path("next").rename(f"in/{len(list(Path('in').iterdir()))}.csv")

    return add


@pytest.fixture
def eventually():
    def wait(condition):
        deadline = time.monotonic() + 120
        while not condition():
            assert time.monotonic() < deadline
            time.sleep(0.02)

    return wait
