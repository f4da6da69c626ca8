"""Finds the user's modules on which a function depends, without running them. See modules.go."""

import ast
import hashlib
import importlib.machinery
import importlib.util
import os
import sys
import textwrap

STANDARD_LIBRARY = os.path.join(os.path.dirname(os.__file__), "")


def find(name, path):
    """Returns the spec of a module, or None."""
    spec = None
    for part in name.split("."):
        spec = importlib.machinery.PathFinder.find_spec(part, path)
        if spec is None:
            return None
        path = list(spec.submodule_search_locations or ())
    return spec


def is_installed(filename):
    return filename.startswith(STANDARD_LIBRARY) or "site-packages" in filename or "dist-packages" in filename


def imports_of(source, package):
    """Yields the names that may be modules in the import statements of a source, even inside its functions."""
    try:
        nodes = ast.walk(ast.parse(source))
    except (SyntaxError, ValueError):  # the import will report it, if it ever runs
        return
    for node in nodes:
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and (package or not node.level):
            try:
                module = importlib.util.resolve_name("." * node.level + (node.module or ""), package)
            except (ImportError, ValueError):  # it leads out of the package
                continue
            yield from (f"{module}.{alias.name}" for alias in node.names)


class Runner:
    def __init__(self, _):
        pass

    def call(self, request):
        handler, folder = request["handler"]["name"].partition(":")[0], request["handler"]["folder"]
        own_package = handler.partition(".")[0]
        pending = [handler, *imports_of(textwrap.dedent(request["body"]), "")]
        digests, seen = {}, {""}
        while pending:
            name = pending.pop()
            if name in seen:
                continue
            seen.add(name)
            parent = name.rpartition(".")[0]
            pending.append(parent)
            is_own = name.partition(".")[0] == own_package
            spec = find(name, [folder, *sys.path] if is_own and folder else sys.path)
            if spec is None or not (spec.origin or "").endswith(".py") or (is_installed(spec.origin) and not is_own):
                continue
            try:
                with open(spec.origin, "rb") as f:
                    source = f.read()
            except OSError:  # as in a zip file
                continue
            digests[name] = hashlib.sha256(source).hexdigest()[:16]
            if not is_installed(spec.origin):  # parsing a whole library would delay each start
                pending.extend(imports_of(source, name if spec.submodule_search_locations else parent))
        return digests
