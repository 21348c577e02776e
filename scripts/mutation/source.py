"""Finds and replaces text in the functions of a C file. It relies on the layout of clang-format."""
import dataclasses
import re

from . import Failure

COMMENT_OR_LITERAL = re.compile(r"""/\*.*?\*/|//[^\n]*|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])+'""", re.S)
DEFINITION = re.compile(r"^(?:(?:static )?STACK_OF\(\w+\)|\w)[^\n(;]*?(\w+)\([^;{}]*\)\n(\{\n.*?^\})", re.M | re.S)


def blanked(text: str) -> str:
    """The text with spaces in place of comments and literals, so that offsets stay valid."""
    return COMMENT_OR_LITERAL.sub(lambda match: re.sub(r"[^\n]", " ", match[0]), text)


def functions(text: str) -> dict[str, tuple[int, int]]:
    """The offsets at which the body of each function begins and ends."""
    return {match[1]: match.span(2) for match in DEFINITION.finditer(blanked(text))}


@dataclasses.dataclass(frozen=True)
class Edit:
    file: str
    function: str
    old: str
    new: str

    def apply(self, text: str) -> str:
        """Any white space matches any other, so an edit survives new line breaks."""
        body = functions(text).get(self.function)
        if not body:
            raise Failure(f"mutant does not apply: {self.file} has no function {self.function}")
        matches = list(re.compile(r"\s+".join(map(re.escape, self.old.split()))).finditer(text, *body))
        if len(matches) != 1:
            raise Failure(f"mutant does not apply: {self.function} in {self.file} has {len(matches)} matches of "
                          f"'{self.old}', expected 1")
        if self.old.split() == self.new.split():
            raise Failure("mutant changes nothing: old and new are equal")
        return text[:matches[0].start()] + self.new + text[matches[0].end():]
