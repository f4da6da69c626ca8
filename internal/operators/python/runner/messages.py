"""Converts the rows of a source to JSON messages, as package formats decodes them."""

import base64
import json
from collections.abc import Mapping
from datetime import date, time, timedelta
from decimal import Decimal
from types import CoroutineType

from .values import BYTES, unawaited


def plain(v):
    """Replaces a value that JSON lacks. It leaves those to dump that need their column, or all their digits."""
    if isinstance(v, (*BYTES, Decimal)):
        raise TypeError
    if type(v) is CoroutineType:
        raise ValueError(unawaited(v))
    if isinstance(v, (date, time)):
        return v.isoformat()
    if isinstance(v, timedelta):
        return f"{v.days} days {v.seconds}.{v.microseconds:06} seconds"
    if isinstance(v, Mapping):
        return dict(v)
    if isinstance(v, (set, frozenset)):
        return list(v)
    return v.tolist() if hasattr(v, "tolist") else str(v)  # the former is from numpy


encode = json.JSONEncoder(default=plain, allow_nan=False, separators=(",", ":")).encode


def dump(v):
    try:
        return encode(v)
    except (TypeError, ValueError):  # it contains one of the values below
        pass
    if isinstance(v, Decimal) and v.is_finite():
        return str(v)
    if isinstance(v, (Decimal, float)):
        return '"' + json.dumps(float(v)) + '"'  # NaN or an infinity
    if isinstance(v, BYTES):
        return '"' + base64.b64encode(v).decode() + '"'
    if isinstance(v, Mapping):
        return "{" + ",".join(encode(str(k)) + ":" + dump(e) for k, e in v.items()) + "}"
    if isinstance(v, (list, tuple)):
        return "[" + ",".join(map(dump, v)) + "]"
    return dump(plain(v))


def dump_column(name, v, kind):
    try:
        if kind in ("text", "json") and isinstance(v, BYTES):
            v = bytes(v).decode()
        if kind == "json" and isinstance(v, str):
            json.loads(v)  # any other text could set further columns
            return v
        return dump(v)
    except ValueError as e:
        raise ValueError(f'column "{name}": {e}') from None


def dump_row(row, kinds, has_documents):
    """Returns the message for a row, given the kinds of its columns' shapes."""
    if not has_documents:
        try:
            return encode(row)
        except (TypeError, ValueError):  # as in dump
            pass
    return "{" + ",".join(encode(str(n)) + ":" + dump_column(n, v, kinds.get(n)) for n, v in row.items()) + "}"
