from rapidfuzz import fuzz, process

CITIES = ["Amsterdam", "Copenhagen", "Lisbon", "Vienna", "Zürich"]


def nearest(name):
    """Returns the city that a name most resembles, or None."""
    match = process.extractOne(name, CITIES, scorer=fuzz.ratio, processor=str.lower, score_cutoff=70)
    return match[0] if match else None
