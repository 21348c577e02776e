"""Where the source tree is."""
import pathlib

TOP = pathlib.Path(__file__).resolve().parents[2]
