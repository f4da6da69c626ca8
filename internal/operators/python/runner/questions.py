"""Lets a runner ask the job for something while it works on a request. See doc.go for the protocol."""

import json
import threading

_dump = json.JSONEncoder(separators=(",", ":")).encode
_lock = threading.Lock()  # the user's code may have threads
_answers = _questions = None


def connect(requests, responses):
    global _answers, _questions
    _answers, _questions = requests, responses


def ask(question):
    line = b"?" + _dump(question).encode() + b"\n"
    with _lock:
        _questions.write(line)
        _questions.flush()
        return json.loads(_answers.readline().decode())
