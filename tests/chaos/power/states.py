"""Chooses the moments at which the power fails, and what is lost. Pure.

A missing sync shows best if one kind of change is lost while all later ones survive. So every kind of unsynced change
is lost in turn, on all machines at once. Random losses at every kind of moment come in between.
"""
import collections
import itertools
import re

from power.disk import Disk, files_of

State = collections.namedtuple("State", "images promises story")
ACKNOWLEDGEMENT = "a promise to a client"
# What a machine loses of its unsynced (names, content).
LOSSES = {"nothing": ("none", "none"),  # it was only killed
          "everything": ("all", "all"),
          "content": ("none", "all"),  # empty files under their final names
          "names": ("all", "none"),
          "the latest names and some sectors": ("latest", "some"),  # a journal keeps the order, as on ext4 and XFS
          "some names and sectors": ("some", "some")}


def kind_of(verb, path):
    return f"{verb} {re.sub(r'(?<=[.-])[0-9a-fTZ]+(?![a-z])', 'N', path)}"


def is_temporary(path):
    return "/." in path


def survey(events, phase):
    """Returns positions in the trace by (phase, moment), and by (phase, kind of unsynced change) and moment."""
    disk, moments = Disk(), collections.defaultdict(list)
    changes = collections.defaultdict(lambda: collections.defaultdict(list))
    for event in events:
        touched = disk.apply(event)
        if event.kind == "promise" and "phase" in disk.promises[-1]:
            phase = disk.promises[-1]["phase"]
        elif phase and (touched or event.kind == "promise"):
            moment = kind_of(event.kind, touched[1]) if touched else ACKNOWLEDGEMENT
            moments[phase, moment].append(disk.position)
            for change in disk.unsynced():
                if not is_temporary(change.path) and (not touched or touched[0] == change.machine):
                    changes[phase, kind_of(change.verb, change.path)][moment].append(disk.position)
    return moments, changes


def lose_kind(disk, kind):
    """Yields (images, description): without all changes of this kind, and without each machine's oldest."""
    changes = [change for change in disk.unsynced() if kind_of(change.verb, change.path) == kind]
    oldest = {change.machine: change for change in reversed(changes)}.values()
    yield disk.after_power_failure(changes), f"every unsynced '{kind}'"
    if len(oldest) < len(changes):
        yield disk.after_power_failure(oldest), f"the oldest unsynced '{kind}'"


def lose_randomly(disk, rng):
    """Returns (images, description). Half of the time, all machines lose in the same way."""
    common = rng.choice([*LOSSES, *[None] * len(LOSSES)])
    losses = {machine: common or rng.choice(list(LOSSES)) for machine in disk.roots}
    lost, torn = [], []
    for machine, loss in losses.items():
        own = [change for change in disk.unsynced() if change.machine == machine]
        names, files = [c for c in own if c.verb != "write"], [c for c in own if c.verb == "write"]
        of_names, of_content = LOSSES[loss]
        lost += {"none": [], "all": names, "latest": names[rng.randint(0, len(names)):],
                 "some": [change for change in names if rng.random() < 0.5]}[of_names]
        lost += files if of_content == "all" else []
        torn += files if of_content == "some" else []
    return disk.after_power_failure(lost, torn, rng), ", ".join(f"{loss} on {m}" for m, loss in losses.items())


def shuffled(items, rng):
    return rng.sample(sorted(items), len(items))


def random_states(events, moments, rng):
    for phase, moment in itertools.cycle(shuffled(moments, rng)):
        disk = Disk(events[:rng.choice(moments[phase, moment])])
        images, loss = lose_randomly(disk, rng)
        yield State(images, disk.promises, f"{phase}: after {moment}, a power failure loses {loss}")


def directed_states(events, changes, rng):
    """In each round, every kind of change is lost at its next kind of moment; first at an acknowledgement."""
    turns = {key: itertools.cycle(sorted(shuffled(changes[key], rng), key=lambda moment: moment != ACKNOWLEDGEMENT))
             for key in shuffled(changes, rng)}
    for phase, kind in itertools.cycle(turns):
        moment = next(turns[phase, kind])
        disk = Disk(events[:rng.choice(changes[phase, kind][moment])])
        for images, loss in lose_kind(disk, kind):
            yield State(images, disk.promises, f"{phase}: after {moment}, a power failure loses {loss}")


def random_state(events, phase, rng):
    return next(random_states(events, survey(events, phase)[0], rng))


def states(events, rng, patience=30):
    """Distinct states, two directed ones for each random one. Ends after `patience` repetitions in a row."""
    moments, changes = survey(events, None)
    directed = directed_states(events, changes, rng)
    sources, seen, repeated = itertools.cycle((directed, directed, random_states(events, moments, rng))), set(), 0
    while repeated < patience:
        state = next(next(sources), None)
        key = state and hash((tuple(files_of(state.images)), len(state.promises)))
        repeated = repeated + 1 if not state or key in seen else 0
        if not repeated:
            seen.add(key)
            yield state


def undurable(disk, machine):
    """{position: description} of the machine's changes that are not durable, although a later start depends on them.

    Only the data directories count. reachedZxid is just a lower bound, and zeros at the end of a file a reservation.
    """
    return {change.position: f"{change.verb} {change.path}" for change in disk.unsynced()
            if change.machine == machine and change.path.startswith(("/data/", "/log/"))
            and not is_temporary(change.path) and not change.path.endswith((".tmp", "/reachedZxid"))
            and (change.verb != "write" or change.what.durable.rstrip(b"\0") != change.what.cached.rstrip(b"\0"))}
