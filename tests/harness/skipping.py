"""Tests that this machine cannot run."""
from harness import apache
from harness import deadline
from harness import javaclient
from harness import kdc
from harness import recording
import pytest


def skip_loudly(reason):
    """Skips a test and says so on stderr, since a silent skip looks like a pass. scripts/test has a summary instead."""
    if not recording.active:
        print(f"SKIPPED: {reason}", file=deadline.stderr)
    pytest.skip(reason)


def need(*abilities):
    """Skips the test unless the machine has these abilities of harness.machine."""
    for ability in abilities:
        if missing := ability.missing():
            skip_loudly(missing)


def need_apache():
    if missing := apache.available():
        skip_loudly(missing)


def need_kdc():
    if missing := kdc.missing():
        skip_loudly(missing)


def need_curator():
    if missing := javaclient.missing(javaclient.CURATOR_JARS[:6], "libcurator-recipes-java libcurator-discovery-java"):
        skip_loudly(missing)
