"""Every message that the troubleshooting page quotes is one that the program has."""
import re

from harness.paths import TOP


def string_literals():
    """Of all C source, with adjacent literals joined."""
    source = "".join(file.read_text() for file in sorted((TOP / "src").rglob("*.[ch]")))
    source = re.sub(r'"\s*\n\s*"', "", re.sub(r"^\s*/\*.*?\*/", "", source, flags=re.M | re.S))
    return "\n".join(re.findall(r'"((?:[^"\\\n]|\\.)*)"', source))


def test_quoted_messages_exist():
    text = (TOP / "docs/troubleshooting.md").read_text()
    first_cells = re.findall(r"^\| (`.*?`) \|", text, re.M)
    messages = [message for cell in first_cells for message in re.findall(r"`(.*?)`", cell)]
    literals = string_literals()
    assert len(messages) > 50
    assert [m for m in messages if not all(part.strip() in literals for part in m.split("..."))] == []
