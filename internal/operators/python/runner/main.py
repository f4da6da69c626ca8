"""Answers the requests of a Sabot job. See doc.go for the protocol."""

import faulthandler
import importlib
import json
import os
import select
import signal
import sys
import threading

from . import questions
from .usercode import describe, plpy, provide_retry

REQUESTS, RESPONSES, TRACEBACKS = 3, 4, 5  # descriptors


def exit_with_parent():
    """Ends the process when the pipe closes, even if a function is still running."""
    poll = select.poll()
    poll.register(REQUESTS, select.POLLHUP)
    poll.poll()
    os.killpg(0, signal.SIGKILL)  # with the processes that the user's code has started


def detach():
    """Makes a forked process an ordinary one, which multiprocessing can terminate."""
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    nothing = os.open(os.devnull, os.O_RDWR)
    for descriptor in REQUESTS, RESPONSES, TRACEBACKS:  # the job must notice if this interpreter dies
        os.dup2(nothing, descriptor, inheritable=False)
    os.close(nothing)


def serve(requests):
    # The job finishes its rows before it stops. Unlike SIG_IGN, a handler is not inherited by other programs.
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, lambda *_: None)
    os.register_at_fork(after_in_child=detach)
    for descriptor in REQUESTS, RESPONSES, TRACEBACKS:
        os.set_inheritable(descriptor, False)
    faulthandler.enable(TRACEBACKS, all_threads=False)
    faulthandler.register(signal.SIGUSR1, TRACEBACKS, all_threads=False, chain=True)  # which ends the process
    watcher = threading.Thread(target=exit_with_parent, daemon=True)
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])  # the watcher's traceback would tell nothing
    watcher.start()
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGUSR1])
    sys.modules["plpy"] = plpy
    provide_retry()
    runners, responses = {}, open(RESPONSES, "wb")
    questions.connect(requests, responses)
    for line in requests:
        request = json.loads(line.decode(errors="replace"))
        if "kind" in request:
            try:
                module = importlib.import_module("." + request["kind"], __package__)
                runners[request["id"]], response = module.Runner(request), {}
            except BaseException as e:
                response = {"error": describe(e)}
        else:
            response = runners[request["id"]].call(request)
        if response is None:  # a thread responds
            continue
        if not isinstance(response, str):  # otherwise it is JSON already
            response = json.dumps(response, separators=(",", ":"))
        try:
            responses.write(response.encode() + b"\n")
            responses.flush()
        except BrokenPipeError:  # the job was killed, and a traceback would only mislead
            exit_with_parent()
