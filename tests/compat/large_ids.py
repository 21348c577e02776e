"""An ensemble whose server IDs are above 255, with an open session on each member."""
import contextlib
import json

from compat import data
from harness import clients
from harness.quollens import Ensemble, identity
from harness.zkserver import eventually

IDS = (257, 2**32 + 200, 2**63 - 2)
SESSION_MS = 3600000  # the frozen sessions must outlast the test


def ensemble_on(build, folder):
    props = {"preAllocSize": 1, "minSessionTimeout": SESSION_MS, "maxSessionTimeout": SESSION_MS}
    ensemble = Ensemble(build, props=props, ids=IDS)
    for server in ensemble.servers:
        (folder / f"large_ids/{server.myid}").mkdir(parents=True, exist_ok=True)
        (server.datadir / "data").symlink_to(folder / f"large_ids/{server.myid}")
    return ensemble


def write(build, folder):
    sessions = []
    with ensemble_on(build, folder) as ensemble, contextlib.ExitStack() as stack:
        for server in ensemble.servers:
            client = clients.connect(server.address)
            stack.callback(clients.close, client)
            client.create(f"/on-{server.myid}", ephemeral=True)
            sessions.append([client.client_id[0], client.client_id[1].hex()])
        identity(ensemble)
        eventually(lambda: len({server.zxid() for server in ensemble.servers}) == 1, what="all members in sync")
        for server in ensemble.servers:
            server.pause()
        for server in ensemble.servers:
            server.kill9()
    (folder / "large_ids/sessions.json").write_text(json.dumps(sessions))


def observe(build, folder):
    """Two members serve only if they find their IDs in the file `members`. Each session resumes, and is closed."""
    ensemble = ensemble_on(build, folder)
    ensemble.servers.pop(0).close()
    with ensemble:
        server = ensemble.servers[0]
        found = {"ensemble ID": identity(ensemble), "znodes": data.znodes(server), "after each close": []}
        for session, password in json.loads((folder / "large_ids/sessions.json").read_text()):
            clients.close(clients.connect(server.address, client_id=(session, bytes.fromhex(password))))
            found["after each close"].append(sorted(data.znodes(server)))
        return found
