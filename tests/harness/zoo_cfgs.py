"""Servers started from the collected zoo.cfg files."""
import os


from harness.paths import TOP
from harness.zkserver import ZkServer

FILES = TOP / "tests" / "fixtures" / "zoo_cfgs.txt"


class CfgServer(ZkServer):
    """The text is a zoo.cfg; only its directories and the client port are changed."""

    def __init__(self, build_dir, text, env=None):
        super().__init__()
        self.program, self.env = build_dir / "quoll", env or {}
        self.path = self.datadir / "zoo.cfg"
        self.write(text)

    def write(self, text):
        lines = [line for line in text.splitlines() if not line.startswith(("dataDir", "dataLogDir", "clientPort"))]
        lines = [line.replace(";2181", f";{self.port}") for line in lines]
        self.path.write_text(
            "\n".join(
                [*lines, f"dataDir={self.datadir}/data", f"clientPort={self.port}", "4lw.commands.whitelist=*", ""]
            )
        )

    def command(self):
        return [str(self.program), "server", str(self.path), "--http-listen", "off"], {**os.environ, **self.env}

    def log(self):
        return self.log_path.read_text(errors="replace")


def file_named(name):
    for part in FILES.read_text().split("\n@ ")[1:]:
        title, text = part.split("\n", 1)
        if title.split(" ~")[0] == name:
            return text
    raise KeyError(name)
