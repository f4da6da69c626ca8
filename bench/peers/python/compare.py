"""Numbers the rows of a million keys with a Python function, in Sabot and in Bytewax, and compares their costs."""

import argparse
import collections
import os
import random
import subprocess
import sys
import tempfile
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent


def memory_of(pid):
    """Returns the resident bytes of a process and its descendants."""
    try:
        own = int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")
        lists = Path(f"/proc/{pid}/task").glob("*/children")
        return own + sum(memory_of(child) for children in lists for child in children.read_text().split())
    except OSError:  # it has ended
        return 0


def measure(command, **variables):
    """Returns the CPU seconds and the peak memory of a command, with its children."""
    env = dict(os.environ, PYTHONDONTWRITEBYTECODE="1", SABOT_PYTHON=sys.executable, **variables)
    process, peak = subprocess.Popen(command, cwd=HERE, env=env, stdout=sys.stderr), 0
    while True:
        pid, status, usage = os.wait4(process.pid, os.WNOHANG)
        if pid:
            break
        peak = max(peak, memory_of(process.pid))
        time.sleep(0.1)
    if status != 0:
        sys.exit(f"{command} has failed")
    return usage.ru_utime + usage.ru_stime, peak


def check(files, keys, rounds):
    """Checks that each key has each number once."""
    rows = {line for file in files for line in file.read_text().splitlines() if line.startswith("user")}
    numbers = collections.Counter(row.partition(",")[2] for row in rows)
    if numbers != {str(n + 1): keys for n in range(rounds)}:
        sys.exit(f"{files[0].parent} has the wrong rows: {numbers.most_common(5)}")


def main():
    flags = argparse.ArgumentParser(description=__doc__)
    flags.add_argument("sabot", help="path of the program")
    flags.add_argument("--keys", type=int, default=1_000_000)
    flags.add_argument("--rounds", type=int, default=3, help="rows of each key")
    args = flags.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        work, names = Path(folder), [f"user{k}\n" for k in range(args.keys)]
        source = work / "input.csv"
        with source.open("w") as file:
            file.write("name\n")
            for seed in range(args.rounds):
                random.Random(seed).shuffle(names)
                file.writelines(names)

        def report(title, cost, files):
            check(files, args.keys, args.rounds)
            print(f"| {title} | {cost[0] / (args.keys * args.rounds) * 1e6:.1f} | {cost[1] >> 20} |", flush=True)

        print("| engine | CPU, µs per row | peak MiB |\n|---|--:|--:|", flush=True)
        cost = measure([Path(args.sabot).resolve(), "run", "counter.sql", "--bucket", work / "bucket", "--memory",
                        "512MiB", "--checkpoint", "1s", f"--param=input={source}", f"--param=output={work}/sabot"])
        report("Sabot", cost, list((work / "sabot").glob("*.csv")))

        recovery, output = work / "recovery", work / "bytewax.csv"
        recovery.mkdir()
        subprocess.run([sys.executable, "-m", "bytewax.recovery", recovery, "1"], check=True)
        for title, options in ("Bytewax, without recovery", []), ("Bytewax", ["-r", recovery, "-s", "10", "-b", "0"]):
            output.write_text("")
            cost = measure([sys.executable, "-m", "bytewax.run", "counter_bytewax", *options],
                           INPUT=str(source), OUTPUT=str(output))
            report(title, cost, [output])


main()
