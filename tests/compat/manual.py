"""The pages and sections of the manual that a source tree's programs, charts, images and headers refer users to."""
import re

SHIPPED = ("src", "include", "bindings", "deploy", "debian", "examples", "docs/man", "web/src")
CITATION = re.compile(r'(?:"([A-Z][^"\n]*)" in )?\b(?:docs|doc/quoll)/([\w/-]+\.md)')


def citations(tree):
    """{page: [section titles]}"""
    found = {}
    for folder in SHIPPED:
        for file in (tree / folder).rglob("*"):
            text = file.read_text(errors="replace") if file.is_file() else ""
            if ".md" not in text:
                continue
            if folder == "src":  # users see only the string literals
                tokens = re.findall(r"""/\*.*?\*/|'\\?.'|((?:"(?:[^"\\\n]|\\.)*"[\s\\]*)+)""", text, re.S)
                text = "\n".join(re.sub(r'(?<!\\)"[\s\\]+"', "", token) for token in tokens).replace(r"\n", " ")
            for title, page in CITATION.findall(text.replace('\\"', '"')):
                found.setdefault(f"docs/{page}", set()).update([title] if title else [])
    return {page: sorted(titles) for page, titles in found.items()}
