"""The maps and lists of a process function.

Each key has a document, which arrives with its rows. A small collection is part of that document. Once a collection
outgrows it, the job stores each entry separately, and the runner asks for the entries that a call touches. The user's
code cannot tell the difference.

The document of a collection has its entries by name, unless they are stored separately, and may have a member "$":

    "count"     the number of entries; present if they are stored separately
    "range"     of a list: the first index and the end
    "children"  of key.state: the documents of the key's other collections, by name

A call changes only _touched. If it succeeds, commit packs these values into _known, so a call that fails leaves
nothing behind, and no call can tell whether the previous one was part of the same request.
"""

from collections.abc import Mapping, MutableMapping, Sequence

from .packing import dump, key_of, name_of, pack, unpack

MAX_INLINE_ENTRIES = 32
MAX_INLINE_BYTES = 2048
READ_AHEAD = 64  # elements of a list

ABSENT = object()
SHORT = frozenset((type(None), bool, int))


class Collection:
    """The entries of a map or a list, for one request. Most have only the attributes that __init__ sets."""

    _prefix = "."  # of the names under which the job stores the entries
    _count = None  # of the entries in _known and in the job together; None: all are in the document
    _is_complete = True  # _known has all entries. Otherwise it has ABSENT for those that are known to be missing
    _may_be_long = False  # the document may have outgrown MAX_INLINE_BYTES
    _is_cleared = False  # by the current call

    def __init__(self, document, store, key):
        self._known, self._touched, self._store, self._key = document, {}, store, key
        if "$" in document:
            self._restore(document.pop("$"))

    def _restore(self, header):
        if "count" in header:
            self._count, self._is_complete, self._changed = header["count"], False, set()

    def _get(self, name):
        """Returns the value of an entry, or ABSENT."""
        if name in self._touched:
            return self._touched[name]
        if self._is_cleared:
            return ABSENT
        if not self._is_complete and name not in self._known:
            self._miss(name)
        value = self._known.get(name, ABSENT)
        if type(value) is dict or type(value) is list:  # the call may change it in place
            value = self._touched[name] = unpack(value)
        return value

    def _miss(self, name):
        self._fetch([name])

    def _fetch(self, names):
        if not self._is_complete and not self._is_cleared:
            names = [name for name in names if name not in self._known]
            self._known.update(zip(names, self._store.get(self._key, self._prefix, names)))

    def _fetch_all(self):
        if not self._is_complete and not self._is_cleared:
            self._known = {**self._store.get_all(self._key, self._prefix), **self._known}
            self._is_complete = True

    def clear(self):
        self._touched, self._is_cleared = {}, True

    def _prepare(self):
        """Does the part of a commit that can fail, and returns the argument of _commit."""
        changes = self._touched
        for name, value in changes.items():
            if type(value) not in SHORT and value is not ABSENT:
                if changes is self._touched:
                    changes, self._may_be_long = dict(changes), True
                changes[name] = pack(value)
        return changes, None if self._count is None else len(self)

    def _commit(self, changes, count):
        if self._is_cleared:
            if self._count is not None:
                self._store.drop(self._key, self._prefix)
            self._known, self._count, self._is_complete, self._is_cleared = {}, None, True, False
        known, self._touched = self._known, {}
        if self._count is None:
            for name, value in changes.items():
                if value is ABSENT:
                    known.pop(name, None)
                else:
                    known[name] = value
            return
        self._count = count
        for name, value in changes.items():
            if name not in known or repr(known[name]) != repr(value):  # == would not tell 1 from True
                known[name] = value
                self._changed.add(name)

    def _roll_back(self):
        self._touched, self._is_cleared = {}, False

    def _save(self):
        """Passes the changed entries to the store, and returns the document."""
        known = self._known
        if self._count is None:
            if len(known) <= MAX_INLINE_ENTRIES and not (self._may_be_long and len(dump(known)) > MAX_INLINE_BYTES):
                return known
            self._count, self._changed = len(known), known
        self._store.put(self._key, self._prefix, {name: known[name] for name in self._changed})
        return {"$": {"count": self._count}} if self._count else {}


class Map(Collection, MutableMapping):
    """A dictionary in the state of a key. It iterates in an order that depends only on its keys."""

    _size = None  # during the current call; None until the call needs it

    def get(self, key, default=None):
        value = self._get(key if type(key) is str and key[:1] != "$" else name_of(key))
        return default if value is ABSENT else value

    def __getitem__(self, key):
        value = self._get(key if type(key) is str and key[:1] != "$" else name_of(key))
        if value is ABSENT:
            raise KeyError(key)
        return value

    def __contains__(self, key):
        return self._get(name_of(key)) is not ABSENT

    def __setitem__(self, key, value):
        name = key if type(key) is str and key[:1] != "$" else name_of(key)
        if self._size is not None and self._get(name) is ABSENT:
            self._size += 1
        self._touched[name] = value

    def __delitem__(self, key):
        name = name_of(key)
        if self._get(name) is ABSENT:
            raise KeyError(key)
        self._touched[name] = ABSENT
        if self._size is not None:
            self._size -= 1

    def __len__(self):
        if self._size is None:
            self._fetch(self._touched)
            known = {} if self._is_cleared else self._known
            size = len(known) if self._count is None or self._is_cleared else self._count
            for name, value in self._touched.items():
                size += (value is not ABSENT) - (known.get(name, ABSENT) is not ABSENT)
            self._size = size
        return self._size

    def __iter__(self):
        self._fetch_all()
        entries = self._touched if self._is_cleared else {**self._known, **self._touched}
        return map(key_of, sorted(name for name, value in entries.items() if value is not ABSENT))

    def __repr__(self):
        return repr(self.copy())

    def copy(self):
        """Returns a dict with the same entries."""
        return dict(self.items())

    def clear(self):
        Collection.clear(self)
        self._size = 0

    def _miss(self, name):
        self._store.guess(self._key, self._prefix, name)
        self._fetch([name])

    def _commit(self, changes, count):
        Collection._commit(self, changes, count)
        self._size = None

    def _roll_back(self):
        Collection._roll_back(self)
        self._size = None


class List(Collection, Sequence):
    """A queue in the state of a key. Its entries are named by consecutive numbers."""

    _first = _end = 0
    _range = (0, 0)  # as of the last commit

    def _restore(self, header):
        Collection._restore(self, header)
        self._first, self._end = self._range = header["range"]

    def _name_at(self, index):
        try:
            return str(range(self._first, self._end)[index])
        except IndexError:
            raise IndexError(f"the list has {len(self)} elements, and none at index {index}") from None

    def __len__(self):
        return self._end - self._first

    def __getitem__(self, index):
        if not isinstance(index, slice):
            return self._get(self._name_at(index))
        names = list(map(str, range(self._first, self._end)[index]))
        self._fetch(names)
        return list(map(self._get, names))

    def __setitem__(self, index, value):
        if isinstance(index, slice):
            raise TypeError("a list of a key changes one element at a time, so it cannot assign to a slice")
        self._touched[self._name_at(index)] = value

    def __delitem__(self, index):
        raise TypeError("a list of a key shrinks only at its ends: use pop, popleft or clear")

    def __iadd__(self, values):
        self.extend(values)
        return self

    def __eq__(self, other):
        return self[:] == (other[:] if isinstance(other, List) else other)

    def __repr__(self):
        return repr(self[:])

    def append(self, value):
        self._touched[str(self._end)] = value
        self._end += 1

    def extend(self, values):
        for value in list(values):  # which may be this list
            self.append(value)

    def pop(self, index=-1):
        if index == 0:
            return self.popleft()
        if index not in (-1, len(self) - 1):
            del self[index]  # which explains the limit
        value, self[-1] = self[-1], ABSENT
        self._end -= 1
        return value

    def popleft(self):
        value, self[0] = self[0], ABSENT
        self._first += 1
        return value

    def clear(self):
        Collection.clear(self)
        self._first = self._end = 0

    def _miss(self, name):
        start = int(name) // READ_AHEAD * READ_AHEAD
        self._fetch(map(str, range(max(start, self._first), min(start + READ_AHEAD, self._end))))

    def _commit(self, changes, count):
        Collection._commit(self, changes, count)
        self._range = self._first, self._end

    def _roll_back(self):
        Collection._roll_back(self)
        self._first, self._end = self._range

    def _save(self):
        document = Collection._save(self)
        if document:
            document.setdefault("$", {})["range"] = self._range
        return document


class State(Map):
    """key.state, which also commits and saves the other collections of its key."""

    _documents = None  # of the other collections, by name
    _children = None  # those that have been opened
    _in_call = ()  # those that the current call has opened

    def _restore(self, header):
        Map._restore(self, header)
        self._documents = header.get("children")

    def child(self, kind, name):
        if not isinstance(name, str) or not name.isidentifier():
            raise ValueError(f"the name of a map or a list must be an identifier, unlike {name!r}")
        if self._children is None:
            self._children, self._documents = {}, self._documents or {}
        child = self._children.get(name)
        if child is None and name in self._documents:
            document = self._documents[name]
            child = (List if "range" in document.get("$", ()) else Map)(document, self._store, self._key)
            child._prefix, self._children[name] = name + ".", child
        if type(child) is not kind:
            if child is not None and (len(child) > 0 or name in self._in_call):
                raise TypeError(f"{name!r} is a {type(child).__name__.lower()} of this key: choose another name")
            if child is not None:
                child._save()  # it has deleted its entries
            child = self._children[name] = kind({}, self._store, self._key)
            child._prefix = name + "."
        self._in_call = {*self._in_call, name}
        return child

    def replace(self, content):
        """Implements an assignment to key.state."""
        if not isinstance(content, Mapping):
            raise TypeError(f"key.state must remain a dict, not {type(content).__name__}")
        self.clear()
        self.update(content)

    def commit(self):
        if self._in_call:
            collections = [self, *(self._children[name] for name in self._in_call)]
            for collection, prepared in [(c, c._prepare()) for c in collections]:
                collection._commit(*prepared)
            self._in_call = ()
            return
        if self._count is None and self._size is None:  # the rest of this block only saves time for counters
            for value in self._touched.values():
                if type(value) is not int:
                    break
            else:
                self._known.update(self._touched)
                self._touched = {}
                return
        self._commit(*self._prepare())

    def roll_back(self):
        self._roll_back()
        for name in self._in_call:
            self._children[name]._roll_back()
        self._in_call = ()

    def save(self):
        document = self._save()
        if self._documents is None:
            return document
        for name, child in (self._children or {}).items():
            self._documents[name] = child._save()
        children = {name: child for name, child in self._documents.items() if child}
        if children:
            document.setdefault("$", {})["children"] = children
        return document
