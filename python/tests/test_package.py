import shutil
import subprocess
import sys

import sabot_stream as sabot


def test_there_is_no_go():
    assert shutil.which("go") is None


def test_handlers_can_import_it_cheaply():
    script = "import sys, sabot_stream; print(sorted({'pyarrow', 'logging', 'decimal'} & set(sys.modules)))"
    assert subprocess.check_output([sys.executable, "-c", script], text=True) == "[]\n"
    assert issubclass(sabot.Retry, OSError)


def test_the_command_uses_its_own_interpreter(db):
    script = "create function f() returns text language python as $$ import sys; return sys.prefix $$; select f()"
    out = subprocess.check_output([shutil.which("sabot"), "sql", "--csv", "-c", script], env={"PATH": ""}, text=True)
    assert out == f"f\n{sys.prefix}\n"
    assert subprocess.call([sys.executable, "-m", "sabot_stream", "sql", "-c", "selec"]) == 2
