"""The lists in docs/configuration.md and docs/monitoring.md are complete, and name only what exists."""
import re

import pytest

from harness.paths import TOP
from harness.quollproc import QuollProcess, quoll
from harness.quollsrv import QuollServer
from harness.zkserver import free_port


def section(page, title):
    """The text under a heading, up to the next heading of the same or a higher level."""
    level, text = title.split()[0], (TOP / "docs" / page).read_text().split(f"\n{title}\n")[1]
    return re.split(rf"\n#{{1,{len(level)}}} ", text)[0]


def rows(text):
    return [line.split(" | ") for line in text.splitlines() if line.startswith("| `")]


def first_column(text):
    return {name for row in rows(text) for name in re.findall(r"`([^`]+)`", row[0])}


def documented_keys():
    text = section("configuration.md", "## zoo.cfg").split("### Clients")[1]
    keys = first_column(text) | set(re.findall(r"`([^`]+)`", section("configuration.md", "### Ignored keys")))
    return keys - {"ssl.quorum."}


def test_every_key_with_an_effect_is_documented():
    source = (TOP / "src" / "config" / "keys.c").read_text()
    keys = {key for key, kind in re.findall(r'\{ "([^"]+)",\s+(?:SAY\()?(K_\w+)', source) if kind != "K_IGNORED"}
    assert len(keys) > 100
    documented = documented_keys()
    documented |= {key.replace("ssl.", "ssl.quorum.") for key in documented}
    assert {key for key in keys - documented if re.sub(r"\.?\*$", ".N", key) not in documented} == set()


def test_every_documented_key_is_known(build_dir):
    for key in documented_keys():
        done = quoll(build_dir, "server", "--check", "--set", f"{key}=1", check=False)
        assert "unknown key" not in done.stderr, key


def test_every_quoll_metric_is_documented():
    """By the source, because some exist only with a cluster or with root."""
    defined = {name for path in (TOP / "src").rglob("*.c") if "libquoll" not in path.parts
               for name in re.findall(r'"(quoll_[a-z_]+)"', path.read_text())}
    documented = {name for name in first_column(section("monitoring.md", "## Metrics")) if name.startswith("quoll_")}
    assert documented == defined


def test_every_alert_is_documented():
    alerts = set(re.findall(r"alert: (\w+)", (TOP / "deploy/kubernetes/monitoring/alerts.yaml").read_text()))
    assert first_column(section("monitoring.md", "## Alerts")) == alerts


@pytest.fixture(name="leader", scope="module")
def ensemble_of_one(build_dir, tmp_path_factory):
    """With the defaults of a server that has no zoo.cfg."""
    data, port = tmp_path_factory.mktemp("data"), free_port()
    (data / "initialize").touch()
    with QuollProcess(build_dir, "server", "--members", f"127.0.0.1:{free_port()}:{free_port()}", "--data", data,
                      "--client-listen", f"127.0.0.1:{port}") as server:
        server.four_letter = QuollServer(build_dir, datadir=data, port=port).four_letter
        yield server


def test_documented_server_metrics_are_served(leader):
    served = set(re.findall(r"^# TYPE (\S+)", leader.http("/metrics")[1], re.M))
    needs_more = {"learner_lag", "learner_silent_ms", "learner_synced",  # a follower
                  *(f"quota_{name}_per_namespace"
                    for name in ("count_limit", "count_usage", "bytes_limit", "bytes_usage", "exceeded_error")),
                  "quoll_tls_certificate_expiration_timestamp_seconds"}
    assert first_column(section("monitoring.md", "### Server")) - served == needs_more


def test_four_letter_words_and_their_defaults(leader):
    words = {row[0].strip("|` "): row[2].strip("| ") for row in rows(section("monitoring.md", "## Four-letter words"))}
    header = (TOP / "src" / "server" / "server_internal.h").read_text()
    assert set(words) == set(re.findall(r"X\((\w{4})\)", header.split("#define FOUR_LETTER_WORDS")[1].split("enum")[0]))
    for word, allowed in words.items():
        assert ("not in the whitelist" in leader.four_letter(word)) == (allowed == "no"), word


def test_every_admin_command_is_documented(leader):
    commands = set(re.findall(r">(\w+)</a>", leader.http("/commands")[1]))
    assert first_column(section("monitoring.md", "## AdminServer")) == commands
