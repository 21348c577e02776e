"""The test runner loses no test, no failure and no skip."""
import json
import re
import runpy
import types

from harness import stages
from harness.paths import TOP

runner = types.SimpleNamespace(**runpy.run_path(str(TOP / "scripts/test")))

OUTCOMES = """
import pytest

@pytest.fixture
def broken():
    yield
    raise OSError("in the teardown")

def test_passes(): pass
def test_fails(): assert False
def test_teardown(broken): pass
def test_skips(): pytest.skip("no peer")
"""


def test_assignments_name_existing_tests():
    files = {path.name: path for folder in runner.FOLDERS for path in (TOP / folder).glob("**/test_*.py")}
    for name, stage in stages.assignments().items():
        file, _, function = name.partition("[")[0].partition("::")
        assert stage in stages.STAGES and file in files, f"tests/stages.txt: {stage} {name}"
        assert not function or f"def {function}(" in files[file].read_text(), f"tests/stages.txt: {stage} {name}"


def test_repetitions_belong_to_the_matrix():
    for parameter in ("apache", "qqa", "qqqA", "eedffe4a"):
        assert stages.stage_of("test_new.py", f"test_new[{parameter}]", [parameter]) == "matrix"
    for parameter in ("quoll", "qqqQ", "AAAA", 3, stages.LAST_RELEASE):
        assert stages.stage_of("test_new.py", f"test_new[{parameter}]", [parameter]) == "test"


def test_every_unit_test_file_is_built(build_dir):
    built = {(build_dir / c["file"]).resolve() for c in json.loads((build_dir / "compile_commands.json").read_text())}
    assert not set(TOP.glob("tests/unit/*/test_*.c")) - built


def test_failures_and_unlisted_skips_fail_in_ci(tmp_path, monkeypatch):
    (tmp_path / "test_outcomes.py").write_text(OUTCOMES)
    (tmp_path / "test_import.py").write_text("import no_such_module\n")
    monkeypatch.setenv("PYTHONPATH", str(TOP / "tests"))
    monkeypatch.setenv("CI", "true")
    results = runner.Part("part", lambda part: part.pytest("-p", "harness.recording", "-n1", str(tmp_path))).run()
    assert {re.split("::|/", result.name)[-1]: result.outcome for result in results} == {
        "test_passes": "passed", "test_fails": "failed", "test_teardown": "failed", "test_skips": "failed",
        "test_import.py": "failed"}


def test_a_command_that_fails_outside_its_tests_counts():
    assert runner.counts(runner.Part("part", lambda part: part.command("false")).run()).startswith("0 passed, 1 failed")


def test_a_unit_case_may_skip_only_in_the_listed_build():
    line = json.dumps({"name": "quoll:tree / watch_memory", "result": "OK", "stdout": "[  SKIPPED ] test_a\n",
                       "stderr": "[  SKIPPED ] 1 test(s), listed below:\n[  SKIPPED ] test_a\n"})
    results = runner.unit_results("build", line) + runner.unit_results("build-asan", line)
    runner.refuse_unlisted_skips(results)
    assert [result.outcome for result in results] == ["failed", "skipped"]
