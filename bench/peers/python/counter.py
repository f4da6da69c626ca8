def numbered(key, row):
    n = key.state["n"] = key.state.get("n", 0) + 1
    yield {"n": n}
