"""Copies a collection of MongoDB, and then follows its change stream.

Needs a replica set of MongoDB 5 or later, and: pip install pymongo
"""

import time

from bson import json_util
from pymongo import MongoClient
from pymongo.errors import ConnectionFailure, CursorNotFound

import sabot_stream as sabot

BATCH = 1000
COPYING, FOLLOWING = 0, 1


def row_of(key, document):
    key = json_util.dumps(key)  # as plain text, the ids 1 and "1" would be the same key
    if document is None:
        return {"id": key, "_op": "delete"}
    return {"id": key, "doc": json_util.dumps(document)}


class Collection:
    """A position is [COPYING, token, last id] or [FOLLOWING, token]. Resume tokens sort by time."""

    def __init__(self, url, database, collection):
        client = MongoClient(url, readConcernLevel="majority", serverSelectionTimeoutMS=10_000)
        self.collection = client[database][collection]

    def read(self, split, position):
        try:
            # The stream begins before the copy, so it repairs any row that changes meanwhile.
            phase, token, *last = position or [COPYING, self.current_token(), None]
            if phase == COPYING:
                yield from self.copy(token, *last)
            yield from self.follow(token)
        except (ConnectionFailure, CursorNotFound) as e:
            raise sabot.Retry(str(e)) from e

    def end_position(self, split, position):
        try:
            return [FOLLOWING, self.current_token()]
        except ConnectionFailure as e:
            raise sabot.Retry(str(e)) from e

    def current_token(self):
        with self.collection.watch(max_await_time_ms=1) as stream:
            stream.try_next()
            return stream.resume_token["_data"]

    def copy(self, token, last):
        while True:
            # Unlike the query operator, the expression $gt also compares ids of different types.
            rest = {"$expr": {"$gt": ["$_id", {"$literal": json_util.loads(last)}]}} if last else {}
            documents = list(self.collection.find(rest, sort=[("_id", 1)], limit=BATCH))
            if not documents:
                return
            last = json_util.dumps(documents[-1]["_id"], json_options=json_util.CANONICAL_JSON_OPTIONS)
            yield [row_of(d["_id"], d) for d in documents], [COPYING, token, last]

    def follow(self, token):
        after = {"_data": token}
        with self.collection.watch(resume_after=after, full_document="updateLookup", max_await_time_ms=200) as stream:
            rows, due = [], time.monotonic() + 0.2
            while True:
                change = stream.try_next()
                if change and "documentKey" not in change:
                    raise RuntimeError(f"the change stream has ended with a {change['operationType']}")
                if change:
                    rows.append(row_of(change["documentKey"]["_id"], change.get("fullDocument")))
                # Under constant writes there is always another change, so the time is limited too.
                if not change or len(rows) == BATCH or time.monotonic() > due:
                    yield rows, [FOLLOWING, stream.resume_token["_data"]]
                    rows, due = [], time.monotonic() + 0.2
