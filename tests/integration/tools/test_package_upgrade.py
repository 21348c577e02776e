"""How the Debian package's postinst upgrades the proxy. Shell functions stand in for systemd."""
import subprocess

import pytest

from harness.paths import TOP

SYSTEMD = """
MainPID=10 ActiveState=active Type=notify successor=11
systemctl() { if [ "$1" = show ]; then name=${3#*=}; echo "${!name}"; else echo "$@" >>calls; MainPID=$successor; fi; }
deb-systemd-invoke() { echo "$@" >>calls; }
sleep() { :; }
"""
HOT, COLD = "kill --kill-who=main --signal=USR2 quoll-proxy.service\n", "try-restart quoll-proxy.service\n"


@pytest.mark.parametrize("situation, calls, warns", (
    ("", HOT, False),
    ("successor=10", HOT, True),
    ("Type=simple", COLD, False),
    ("ActiveState=activating", COLD, False),
    ("echo exit 101 >policy && chmod +x policy", "", False),
    ("echo exit 104 >policy && chmod +x policy", HOT, False),
    ("rmdir booted", "", False)))
def test_a_running_proxy_gets_a_hot_restart(tmp_path, situation, calls, warns):
    script = (TOP / "debian/quoll.postinst").read_text()
    script = script.replace("/run/systemd/system", "booted").replace("/usr/sbin/policy-rc.d", "./policy")
    (tmp_path / "booted").mkdir()
    (tmp_path / "calls").touch()
    done = subprocess.run(["bash", "-c", f"{SYSTEMD}{situation}\n{script}", "postinst", "configure", "0.7.0"],
                          cwd=tmp_path, capture_output=True, text=True, check=True)
    assert ((tmp_path / "calls").read_text(), "still runs the old version" in done.stderr) == (calls, warns)
