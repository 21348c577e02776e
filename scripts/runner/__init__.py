"""The parts of scripts/test."""
import importlib
import pathlib
import sys

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tests"))
machine = importlib.import_module("harness.machine")
