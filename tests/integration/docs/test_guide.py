"""The guide, docs/*.md, stays short and names releases by version."""
import re

from harness.pages import tracked

GUIDE = ":(glob)docs/*.md"
# Digits and letters, but not a part of a file name, an address or a UUID.
COMMIT = re.compile(r"(?<![\w./-])(?=[a-f]*\d)(?=\d*[a-f])[0-9a-f]{7,40}(?![\w-])|\bcommit `?\d{7,}", re.A)


def test_the_guide_has_at_most_36000_words():
    words = sum(len(page.read_text().split()) for page in tracked(GUIDE))
    assert 0 < words <= 36000, "move topics that are off a page's main path to docs/reference"


def test_the_reference_has_at_most_65000_words():
    words = sum(len(page.read_text().split()) for page in tracked(":(glob)docs/reference/*.md"))
    assert 0 < words <= 65000, "remove corner cases that the program's own message explains"


def test_the_guide_names_no_commit():
    assert COMMIT.findall("`1c98e0b`, (46d74126). 0x100000a2c log.100000a2c 1048575") == ["1c98e0b", "46d74126"]
    assert [(page.name, commit) for page in tracked(GUIDE) for commit in COMMIT.findall(page.read_text())] == []
