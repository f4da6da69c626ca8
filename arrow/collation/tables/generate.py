"""Writes icu.gz and glibc.gz from the weights that the installed libraries give to each character.

Run it on Debian 12 (ICU 72, glibc 2.36) with the packages libicu72 and locales:

    python3 arrow/collation/tables/generate.py

It only calls the libraries, and reads none of their sources. table.go describes the format.
Sort keys are stored in state, so any change to a table changes the format of buckets.
"""

import ctypes
import gzip
import os
import pathlib
import subprocess
import tempfile

ICU_VERSION = 72
# The other planes have no assigned characters.
CODE_POINTS = [*range(1, 0xD800), *range(0xE000, 0x33000), *range(0xE0000, 0xE1000)]
CHARACTERS = [chr(c) for c in CODE_POINTS]
UNASSIGNED = "\U00050000"


class ICU:
    """The root collation of ICU, with its default options."""

    def __init__(self):
        self.library = ctypes.CDLL(f"libicui18n.so.{ICU_VERSION}")
        self.status = ctypes.byref(ctypes.c_int(0))
        self.collator = self.open("ucol_open", b"en_US", self.status)
        self.elements = self.open("ucol_openElements", self.collator, None, 0, self.status)
        self.set_text = self.function("ucol_setText")
        self.next = self.function("ucol_next")

    def function(self, name):
        return getattr(self.library, f"{name}_{ICU_VERSION}")

    def open(self, name, *args):
        function = self.function(name)
        function.restype = ctypes.c_void_p
        return ctypes.c_void_p(function(*args))

    def weights(self, text):
        """Returns the nonzero weights of each of the three levels."""
        units = text.encode("utf-16-le")
        self.set_text(self.elements, units, len(units) // 2, self.status)
        elements = []
        while (half := self.next(self.elements, self.status)) != -1:
            primary, secondary, tertiary = half >> 16 & 0xFFFF, half >> 8 & 0xFF, half & 0x3F
            if half & 0xC0 == 0xC0:  # the low half of the previous element
                elements[-1] = [a | b for a, b in zip(elements[-1], (primary, secondary, tertiary))]
            else:
                elements.append([primary << 16, secondary << 8, tertiary << 8])
        return [[e[level] for e in elements if e[level]] for level in range(3)]

    def contractions(self):
        found = self.open("uset_openEmpty")
        self.function("ucol_getContractionsAndExpansions")(self.collator, found, None, 1, self.status)
        units, bound = ctypes.create_string_buffer(64), ctypes.byref(ctypes.c_int())
        for i in range(self.function("uset_getItemCount")(found)):
            length = self.function("uset_getItem")(found, i, bound, bound, units, 32, self.status)
            yield units.raw[: 2 * length].decode("utf-16-le")

    def entries(self):
        combining_class = self.function("u_getCombiningClass")
        # Unassigned characters are ordered by code point, and their primary weights have one first byte.
        unlisted = self.weights(UNASSIGNED)
        entries = {"": (0, unlisted)}
        for c in ["\0"] + CHARACTERS:
            weights = self.weights(c)
            if [w >> 24 for w in weights[0]] != [unlisted[0][0] >> 24]:
                entries[c] = (combining_class(ord(c)) & 0xFF, weights)
        for text in self.contractions():
            if all(c in entries for c in text):  # the others are internal markers
                entries[text] = (0, self.weights(text))
        return entries


class Glibc:
    """The locale en_US.UTF-8 of glibc."""

    def __init__(self, folder):
        subprocess.run(["localedef", "-i", "en_US", "-f", "UTF-8", f"{folder}/en_US.UTF-8"], check=True)
        os.environ["LOCPATH"] = folder
        self.library = ctypes.CDLL("libc.so.6")
        lc_all = 6
        assert self.library.setlocale(lc_all, b"en_US.UTF-8")
        self.key = (ctypes.c_int * 256)()

    def weights(self, text):
        """Returns the weights of each of the four levels."""
        length = self.library.wcsxfrm(self.key, text, len(self.key))
        levels = [[], [], [], []]
        level = 0
        for weight in self.key[:length]:
            if weight == 1:  # separates levels; in the last level, it is the position of a weight
                level = min(level + 1, 3)
            elif level < 3 or weight > 32:  # other small numbers are positions too
                levels[level].append(weight)
        return levels

    def is_backward(self, text):
        """Reports whether the accents around text are compared from right to left."""
        return self.weights("\u0301" + text + "\u0300")[1][0] == self.weights("\u0300")[1][0]

    def is_contraction(self, text, entries):
        """Reports whether the last level of text differs from that of its longest known parts."""
        expected, rest = [], text
        while rest:
            length = max(n for n in range(1, len(rest) + 1) if n == 1 or rest[:n] in entries)
            expected += self.weights(rest[:length])[3]
            rest = rest[length:]
        return self.weights(text)[3] != expected

    def entries(self, candidates):
        # For UTF-8, unlike for wide strings, each byte of an unknown character has the weights of U+0001.
        entries = {"": (self.is_backward("\x01"), self.weights("\x01"))}
        unlisted = self.weights(UNASSIGNED)
        for c in CHARACTERS:
            weights = self.weights(c)
            if weights != unlisted:
                entries[c] = (self.is_backward(c), weights)
        for text in sorted(candidates, key=len):
            if self.is_contraction(text, entries):
                entries[text] = (self.is_backward(text), self.weights(text))
        return entries


def append_unsigned(out, n):
    while n >= 0x80:
        out.append(n & 0x7F | 0x80)
        n >>= 7
    out.append(n)


def append_deltas(out, values, previous):
    """Appends a list as its differences from the previous list, which compress well."""
    append_unsigned(out, len(values))
    for i, value in enumerate(values):
        delta = value - (previous[i] if i < len(previous) else 0)
        append_unsigned(out, 2 * delta if delta >= 0 else -2 * delta - 1)
    previous[: len(values)] = values


def write(name, entries):
    levels = range(len(entries[""][1]))
    ranks = []
    for level in levels:
        distinct = sorted({w for _, weights in entries.values() for w in weights[level]})
        ranks.append({weight: rank for rank, weight in enumerate(distinct)})

    out = bytearray()
    previous = [[] for _ in range(2 + len(levels))]
    for text in sorted(entries, key=lambda text: (len(text), text)):
        trait, weights = entries[text]
        lists = [[ord(c) for c in text], [int(trait)]] + [[ranks[n][w] for w in weights[n]] for n in levels]
        for values, before in zip(lists, previous):
            append_deltas(out, values, before)
    pathlib.Path(__file__).with_name(name).write_bytes(gzip.compress(out, mtime=0))
    print(name, len(entries), "entries, of which", sum(len(text) > 1 for text in entries), "are contractions")


def main():
    icu = ICU()
    write("icu.gz", icu.entries())
    # glibc cannot list its contractions, but they are a subset of ICU's.
    candidates = list(icu.contractions())
    with tempfile.TemporaryDirectory() as folder:
        write("glibc.gz", Glibc(folder).entries(candidates))


if __name__ == "__main__":
    main()
