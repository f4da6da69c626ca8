"""Reads and writes the entries that the job stores separately. See process.go for the questions."""

from .packing import name_of
from .questions import ask
from .state import ABSENT

MAX_GUESSES = 8  # in one request, because each costs as much as a pass over its rows


class Store:
    """The entries of the keys of one request. A key is its index there. Writes take effect with the response."""

    def __init__(self, rows, states):
        self.rows, self.states = rows, states
        self.current = {}  # by key: the index of the row of its running call; lacks keys without a header
        self.guessed = {}  # by key and full name
        self.guesses, self.first_missed_by = set(), {}
        self.drops, self.writes = [], []

    def get(self, key, prefix, names):
        """Returns the packed values of some entries, or ABSENT, as they were before the request."""
        wanted = [(key, prefix + name) for name in names]
        self.load([entry for entry in wanted if entry not in self.guessed])
        return [self.guessed.pop(entry) for entry in wanted]

    def get_all(self, key, prefix):
        return {name[len(prefix):]: value for _, name, value in ask([(key, prefix, True)])}

    def load(self, entries):
        if entries:
            self.guessed.update(dict.fromkeys(entries, ABSENT))
            for key, name, value in ask([(key, name, False) for key, name in entries]):
                self.guessed[key, name] = value

    def guess(self, key, prefix, name):
        """Loads the entries that later calls will probably miss too, because a question costs as much as ten calls.

        If the name is a value of the current row, these calls will want the values of their own rows. If another
        key has missed the same name, all keys will.
        """
        if (key, prefix + name) in self.guessed or len(self.guesses) == MAX_GUESSES:
            return
        row = self.current.get(key)
        names = [] if row is None else [name_in(value) for value in self.rows[row]]
        if name in names:
            guess = names.index(name)
        elif self.first_missed_by.setdefault(prefix + name, key) != key:
            guess = name
        else:
            return
        if (prefix, guess) not in self.guesses:
            self.guesses.add((prefix, guess))
            self.load(list(self.entries_for(key, prefix, guess)))

    def entries_for(self, key, prefix, guess):
        """Yields the entries of a guess, which is a name or the index of a column."""
        end = 0
        for index, (document, _, _, count) in enumerate(self.states):
            end += count
            if index < key or (index > key and "$" not in document):
                continue
            rows = self.rows[end - count:end]
            for name in [guess] if isinstance(guess, str) else {name_in(row[guess]) for row in rows} - {None}:
                yield index, prefix + name

    def put(self, key, prefix, entries):
        for name, value in entries.items():
            self.writes.append((key, prefix + name, () if value is ABSENT else (value,)))

    def drop(self, key, prefix):
        self.drops.append((key, prefix))


def name_in(value):
    """Returns the name that a JSON value of a row would probably have as a key, or None."""
    return name_of(value) if type(value) in (str, int) else None
