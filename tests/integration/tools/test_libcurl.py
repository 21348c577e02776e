"""libcurl is loaded on first use. An empty file in the library path stands for a missing library."""
from harness.quollproc import quoll
from harness.zkserver import free_port


def test_only_commands_that_use_libcurl_need_it(build_dir, tmp_path):
    (tmp_path / "libcurl.so.4").touch()
    env = {"LD_LIBRARY_PATH": str(tmp_path)}
    quoll(build_dir, "--version", env=env)
    done = quoll(build_dir, "proxy", "status", "--http", f"127.0.0.1:{free_port()}", env=env, check=False)
    assert done.returncode == 127
    assert "cannot load libcurl" in done.stderr and "apt-get install libcurl4" in done.stderr
