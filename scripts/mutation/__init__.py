"""The parts of scripts/mutants. tests/rules/README.md describes what they do."""
import os
import pathlib

TOP = pathlib.Path(__file__).resolve().parents[2]
BUILD = TOP / os.environ.get("BUILD", os.environ.get("QUOLL_BUILD", "build"))


class Failure(Exception):
    """A mutant cannot be judged, or its result is not the required one. The text is for the user."""


class Skipped(Failure):
    """This machine cannot run the mutant's test. The text is the reason."""
