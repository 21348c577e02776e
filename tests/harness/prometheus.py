"""Debian's Prometheus, which reads what ours offers."""
import json
import subprocess
import urllib.parse
import urllib.request

from harness.skipping import skip_loudly
from harness.zkserver import free_port


class Prometheus:
    """Runs while it is entered. directory: for its files; jobs: scrape_configs."""

    def __init__(self, directory, *jobs):
        self.dir, self.port, self.process = directory, free_port(), None
        (directory / "prometheus.yml").write_text(json.dumps({"scrape_configs": jobs}))

    def ask(self, path, **query):
        with urllib.request.urlopen(f"http://127.0.0.1:{self.port}/api/v1/{path}?{urllib.parse.urlencode(query)}", timeout=10) as r:
            return json.load(r)["data"]

    def __enter__(self):
        try:
            self.process = subprocess.Popen(["prometheus", f"--config.file={self.dir}/prometheus.yml", f"--storage.tsdb.path={self.dir}/data",
                                             f"--web.listen-address=127.0.0.1:{self.port}", "--log.level=error"])
        except FileNotFoundError:
            skip_loudly("no prometheus (apt-get install prometheus)")
        return self

    def __exit__(self, *exc):
        self.process.kill()
        self.process.wait()
