"""Runs the Python functions of a Sabot job. See doc.go for the protocol."""

import sys

# Before Python 3.11, the working folder is on the module path. Producers of input may write to it.
sys.path[:] = [folder for folder in sys.path if folder]

import ast
import inspect
import json
import os
import select
import signal
import threading
import time
import traceback
from decimal import Decimal

GD = {}
SLICE_SECONDS = 1  # after this time, the rows so far are answered


class plpy:
    """The parts of PL/Python's module that need no database."""

    class Error(Exception):
        pass

    def error(*message, **_):
        raise plpy.Error(*message)

    def log(*message, **_):
        print(*message, file=sys.stderr)

    debug = info = notice = warning = log
    fatal = error


def nullable(convert):
    if convert is None:
        return lambda v: v
    return lambda v: None if v is None else convert(v)


def decoder(shape):
    """Returns the conversion from JSON to an argument, or None if it needs none."""
    kind, children = shape["kind"], [nullable(decoder(c)) for c in shape.get("children", [])]
    if kind == "list":
        return lambda v: [children[0](e) for e in v]
    if kind == "struct":
        return lambda v: {n: c(e) for n, c, e in zip(shape["names"], children, v)}
    if kind == "map":
        return lambda v: {children[0](k): children[1](e) for k, e in zip(v[::2], v[1::2])}
    if kind == "document":
        return lambda v: json.loads(v, parse_float=Decimal, parse_int=Decimal)
    return {"float": float, "decimal": Decimal, "bytes": bytes.fromhex}.get(kind)


def to_json(v):
    """Like json.dumps, but keeps the digits of a Decimal."""
    if isinstance(v, Decimal):
        return str(v)
    if isinstance(v, dict):
        return "{" + ", ".join(json.dumps(to_text(k)) + ": " + to_json(e) for k, e in v.items()) + "}"
    if isinstance(v, (list, tuple)):
        return "[" + ", ".join(map(to_json, v)) + "]"
    return json.dumps(to_text(v) if isinstance(v, str) else v, allow_nan=False)


def fields_of(v, names):
    if isinstance(v, (list, tuple)):
        if len(v) != len(names):
            raise ValueError(f"the result has {len(v)} fields, not {len(names)}")
        return v
    return [v[n] if hasattr(v, "keys") else getattr(v, n) for n in names]


def to_text(v):
    """Like str, but fails for a lone surrogate, which would arrive as U+FFFD."""
    text = str(v)
    if not text.isascii():
        text.encode()
    return text


def encoder(shape):
    """Returns the conversion from a result to text, or to nested lists of texts."""
    kind, children = shape["kind"], [nullable(encoder(c)) for c in shape.get("children", [])]
    return {
        "list": lambda v: [children[0](e) for e in v],
        "struct": lambda v: [c(e) for c, e in zip(children, fields_of(v, shape["names"]))],
        "map": lambda v: [c(e) for pair in v.items() for c, e in zip(children, pair)],
        "bool": lambda v: "true" if v else "false",
        "bytes": lambda v: memoryview(v).hex(),
        "json": lambda v: to_text(v) if isinstance(v, str) else to_json(v),
        "document": to_json,
    }.get(kind, to_text)


def returns_value(node):
    """Reports whether a function has a return or a yield of its own that may give a value."""
    for child in ast.iter_child_nodes(node):
        if isinstance(child, (ast.FunctionDef, ast.AsyncFunctionDef, ast.Lambda)):
            continue
        if isinstance(child, (ast.Return, ast.Yield, ast.YieldFrom)) and child.value is not None:
            if not (isinstance(child.value, ast.Constant) and child.value.value is None):
                return True
        if returns_value(child):
            return True
    return False


def load_module(name, parameters, statements, filename, scope):
    """Runs a body without a return once, and returns the function that it defines."""
    functions = [s for s in statements if isinstance(s, ast.FunctionDef)]
    if len(functions) > 1:
        functions = [f for f in functions if f.name.lower() == name.lower()][-1:]
    if not functions or not returns_value(functions[0]):
        raise ValueError(f"the body never returns a value: add a return statement, or define a function "
                         f"{name} that has one")
    scope["__name__"] = name  # a block for "__main__" is not meant for us
    exec(compile(ast.Module(statements, []), filename, "exec"), scope)
    function = scope[functions[0].name]
    count = 0 if parameters == ["$0"] else len(parameters)  # a batch needs a column
    try:
        inspect.signature(function, follow_wrapped=False).bind(*range(count))
    except TypeError as e:
        raise TypeError(f"def {functions[0].name} must take the {count} argument(s) of the SQL function: {e}") from None
    except ValueError:  # a decorator has hidden the signature
        pass
    return function if count else lambda _: function()


def compile_body(name, parameters, body):
    # Like PL/Python, indent every line. Line 1 is the one on which the body begins.
    filename = f"<{name}>"
    lines = "".join("\t" + line + "\n" for line in body.replace("\r\n", "\n").split("\n"))
    try:
        module = ast.parse("def f():\n" + lines, filename)
    except SyntaxError as e:
        e.lineno = max(1, (e.lineno or 1) - 1)
        raise
    function = module.body[0]
    function.name = name
    function.args.args = [ast.arg(p) for p in parameters]
    for statement in function.body:
        ast.increment_lineno(statement, -1)
    scope = {"SD": {}, "GD": GD, "plpy": plpy, "__name__": "__main__"}
    if not returns_value(function):
        try:
            statements = ast.parse(body, filename).body  # its strings of several lines gain no indentation
        except SyntaxError:  # the whole body is indented
            statements = function.body
        return load_module(name, parameters, statements, filename, scope)
    nodes = list(ast.walk(function))
    for node in nodes:
        # In PL/Python, parameters are global, so a body that assigns to one declares it so.
        if isinstance(node, ast.Global):
            node.names = [n for n in node.names if n not in parameters] or ["$none"]
    if "args" not in parameters and any(isinstance(n, ast.Name) and n.id == "args" for n in nodes):
        values = ast.List([ast.Name(p, ast.Load()) for p in parameters], ast.Load())
        function.body.insert(0, ast.Assign([ast.Name("args", ast.Store())], values))
    # A missing package must stop the job, instead of failing every row.
    imports = [s for s in function.body if isinstance(s, (ast.Import, ast.ImportFrom))]
    exec(compile(ast.Module(imports, []), filename, "exec"), {})
    defined = {}  # apart from the scope, so that the name hides no builtin
    exec(compile(ast.fix_missing_locations(module), filename, "exec"), scope, defined)
    return defined[name]


def describe(error):
    frames = [f for f in traceback.extract_tb(error.__traceback__) if f.filename != "<string>"]
    if isinstance(error, SyntaxError):
        frames = []
    lines = traceback.format_exception_only(type(error), error) + traceback.format_list(frames[-10:])
    return "".join(lines).strip()[:4000]


class Function:
    def __init__(self, definition):
        arguments = definition["arguments"]
        self.code = compile_body(definition["name"], arguments["names"], definition["body"])
        self.decoders = [decoder(c) for c in arguments["children"]]
        self.encode = encoder(definition["result"])

    def call(self, columns):
        columns = [c if d is None else map(nullable(d), c) for c, d in zip(columns, self.decoders)]
        code, encode, now, results = self.code, self.encode, time.monotonic, []
        deadline = now() + SLICE_SECONDS
        for row in zip(*columns):
            try:
                value = code(*row)
                results.append(None if value is None else encode(value))
            except (Exception, SystemExit) as e:
                results.append({"error": describe(e)})
            if now() > deadline:
                break
        return results


def exit_with_parent():
    """Ends the process when the pipe closes, even if a function is still running."""
    poll = select.poll()
    poll.register(3, select.POLLHUP)
    poll.poll()
    os._exit(0)


def main():
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the job finishes its rows before it stops
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    for descriptor in 3, 4:
        os.set_inheritable(descriptor, False)
    threading.Thread(target=exit_with_parent, daemon=True).start()
    sys.modules["plpy"] = plpy
    functions, responses = {}, open(4, "wb")
    for line in open(3, "rb"):
        request = json.loads(line.decode(errors="replace"))
        if "columns" in request:
            response = functions[request["id"]].call(request["columns"])
        else:
            try:
                functions[request["id"]], response = Function(request), {}
            except Exception as e:
                response = {"error": describe(e)}
        responses.write(json.dumps(response, separators=(",", ":")).encode() + b"\n")
        responses.flush()


main()
