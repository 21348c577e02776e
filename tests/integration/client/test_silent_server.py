"""libquoll leaves a silent server long before its read timeout."""
from harness.driver import CONNECTED, CONNECTING, Driver
from harness.quollens import Ensemble
from harness.zkserver import eventually

SESSION_MS = 60000  # the read timeout is 40 s


def server_of(e):
    """The server that has the only session."""
    return eventually(lambda: next((s for s in e.servers if "sid=0x" in s.four_letter("cons")), None))


def test_silent_server_is_left_and_the_session_continues(build_dir, client_driver):
    with Ensemble(build_dir) as e:
        hosts = ",".join(s.address for s in e.followers())
        with Driver(client_driver, hosts, f"timeout={SESSION_MS}") as d:
            assert d.create("/mine", "x", 1)["err"] == 0
            silent = server_of(e)
            silent.pause()
            d.send("get", "/mine", "")
            d.wait(timeout=20, kind="state", state=CONNECTING)
            d.wait(timeout=20, kind="state", state=CONNECTED)
            assert d.get("/mine")["err"] == 0
            silent.resume()
