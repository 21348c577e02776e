"""Tells growth without bound from warm-up, in the samples of soak/run.py. Pure.

The first quarter of a run is ignored. A metric grows if its median rises in each further quarter, and the last rise is
at least half of the one before. So a cache that fills, a single step and a sawtooth do not count. A cache that is
still filling at the end does, and a leak that begins in the last quarter does not: a longer run decides both.
"""
import statistics

# A rise from one quarter to the next up to this much is noise.
NOISE = {"memory_kb": 512, "mappings": 8, "file_descriptors": 4, "threads": 0, "metric_series": 10, "files": 3,
         "disk_kb": 4096}
MIN_SAMPLES = 12
TERM_S = 20  # between forced elections. A leak in each term exceeds the noise only if a quarter has many terms
LONGEST_PAUSE_S = TERM_S + 60


def levels(values):
    """The medians of the last three quarters."""
    if len(values) < MIN_SAMPLES:
        raise ValueError(f"too few samples: {len(values)}, expected at least {MIN_SAMPLES}")
    bounds = [len(values) * quarter // 4 for quarter in range(1, 5)]
    return [statistics.median_low(values[begin:end]) for begin, end in zip(bounds, bounds[1:])]


def grows(values, noise):
    first, second, third = levels(values)
    return min(second - first, third - second) > noise and 2 * (third - second) >= second - first


def check_growth(samples):
    """samples: {process: [{metric: value} at regular intervals]}. Yields the findings."""
    for process, rows in samples.items():
        for metric, noise in NOISE.items():
            if grows(values := [row[metric] for row in rows], noise):
                yield f"growth without bound: {metric} of {process}: {', '.join(map(str, levels(values)))}"


def check_load(succeeded, failed):
    """Counts by kind of load. A load that mostly fails exercises nothing, so its daemon could not grow."""
    for kind in sorted({*succeeded, *failed}):
        if succeeded.get(kind, 0) <= failed.get(kind, 0):
            yield f"a load mostly fails: {kind}: {succeeded.get(kind, 0)} successes, {failed.get(kind, 0)} failures"


def check_progress(successes, seconds):
    """successes: {kind of load: [seconds since the start]}. A daemon that hangs does not grow either."""
    for kind, times in successes.items():
        pause, began = max((end - begin, begin) for begin, end in zip((0, *times), (*times, seconds)))
        if pause > LONGEST_PAUSE_S:
            yield f"a load makes no progress: {kind}: no success for {pause:.0f} s after second {began:.0f}"
