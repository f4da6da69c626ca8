"""Finds quiet spells: more than six hours between two consecutive flights of a route."""

from datetime import datetime, timedelta

QUIET = timedelta(hours=6)  # the longest gap that is not reported


def spells(route, flight):
    """Compares each flight with the route's previous one. Flights arrive in the order of their dates."""
    last = route.state.get("last")
    if flight is None:  # the input has ended, so the last spell stays open
        route.state.clear()
        yield {"quiet_from": last, "resumed_at": None, "gap_minutes": None}
        return
    if last is None:
        route.timer = datetime.max
    elif flight.date - last > QUIET:
        minutes = (flight.date - last) // timedelta(minutes=1)
        yield {"quiet_from": last, "resumed_at": flight.date, "gap_minutes": minutes}
    route.state["last"] = flight.date
