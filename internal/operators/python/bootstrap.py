"""Imports the package in the folder runner, whose sources are the first line on descriptor 3."""

import sys

# Before Python 3.11, the working folder is on the module path. Producers of input may write to it.
sys.path[:] = [folder for folder in sys.path if folder]

import importlib.machinery
import json


class Importer:
    def find_spec(self, name, path=None, target=None):
        if name == "_sabot" or name in sources:
            return importlib.machinery.ModuleSpec(name, self, is_package=name == "_sabot")
        return None

    def create_module(self, spec):
        return None

    def exec_module(self, module):
        exec(compile(sources.get(module.__name__, ""), "<sabot>", "exec"), vars(module))


requests = open(3, "rb")
sources = json.loads(requests.readline())
sys.meta_path.insert(0, Importer())
importlib.import_module("_sabot.main").serve(requests)
