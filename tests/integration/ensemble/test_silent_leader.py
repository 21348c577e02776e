"""Heartbeats: a silent leader is replaced long before syncLimit, and a leader that works is not."""
import itertools
import time

import pytest
from harness import rawzk, zkjute
from harness.clients import Load, assert_equal_trees, close, connect
from harness.quollens import Ensemble, Said, identity
from harness.reconfens import SUPER, SUPER_DIGEST
from harness.relayed import RelayedEnsemble
from harness.zkserver import eventually

# syncLimit is ten minutes, so whatever happens in these tests is due to heartbeats.
PROPS = {"tickTime": 500, "syncLimit": 1200, "preAllocSize": 1024}
OUTAGE_S = 1.5  # several leader timeouts


def figure(server, name):
    return int(server.mntr()[f"zk_{name}"])


def wait_for_heartbeats(e):
    eventually(lambda: all(0 < figure(s, "leader_timeout_ms") < 5000 for s in e.servers), what=e.logs)
    return e.leader()


def next_leader(e, old):
    """Does not ask the old one, which may not answer."""
    return eventually(lambda: next((s for s in e.servers if s is not old and s.mode() == "leader"), None), what=e.logs)


def assert_still_leads(e, leader):
    assert leader.mode() == "leader" and figure(leader, "looking_count") == 1, e.logs()


def test_a_silent_leader_is_replaced_and_nothing_is_lost(build_dir):
    with Ensemble(build_dir, "qqq", PROPS) as e:
        old = wait_for_heartbeats(e)
        load = Load(",".join(s.address for s in e.followers()))
        load.progress()
        old.pause()
        new = next_leader(e, old)
        load.progress()
        old.resume()
        eventually(lambda: old.mode() == "follower", what=e.logs)
        acknowledged = load.finish()
        assert acknowledged <= assert_equal_trees(e).keys()
        assert load.lost_sessions == 0
        assert figure(new, "heartbeat_timeout_count") >= 1


def test_an_observer_leaves_a_silent_leader_before_its_sessions_expire(build_dir):
    with Ensemble(build_dir, "qqqQ", PROPS) as e:
        old, observer = wait_for_heartbeats(e), e.servers[3]
        client = connect(observer.address, timeout=4)
        client.create("/mine", ephemeral=True)
        session = client.client_id[0]
        old.pause()
        new = next_leader(e, old)
        abandoned = rawzk.RawClient(new.port, timeout_ms=4000)  # expires no earlier than the other one would
        assert abandoned.call(rawzk.create(1, "/abandoned", flags=1))[2] == 0
        abandoned.close()
        watcher = connect(new.address)
        eventually(lambda: not watcher.exists("/abandoned"), what="the expiry of a session")
        assert watcher.exists("/mine") and client.client_id[0] == session, e.logs()
        close(client, watcher)


def test_a_leader_whose_followers_have_disconnected_steps_down(build_dir):
    """The tick, which would end the role too, is as long as the test may take."""
    with Ensemble(build_dir, "qqq", {**PROPS, "tickTime": 600_000, "minSessionTimeout": 1000}) as e:
        leader = wait_for_heartbeats(e)
        said = Said(leader)
        for follower in e.followers():
            follower.kill9()
        eventually(lambda: "stepping down as leader: quorum lost" in said.text(), what=e.logs)


@pytest.mark.parametrize("outage", ["one-down-one-paused", "all-links-broken"])
def test_clients_stay_through_a_short_loss_of_the_quorum(build_dir, outage):
    with RelayedEnsemble(build_dir, "qqq", {**PROPS, "maxSessionTimeout": 60000}) as e:
        leader, (follower, other) = wait_for_heartbeats(e), e.followers()
        holder, writer, reader = (rawzk.RawClient(s.port, timeout_ms=60000) for s in (leader, leader, follower))
        assert holder.call(rawzk.create(1, "/lock", flags=1))[2] == 0
        said = Said(leader)
        if outage == "all-links-broken":
            for a, b in itertools.combinations(e.servers, 2):
                e.cut(a, b)
        else:
            other.stop()
            follower.pause()
        writer.send(rawzk.create(1, "/in-flight"))
        eventually(lambda: "waiting for a quorum of followers" in said.text(), what=e.logs)
        time.sleep(OUTAGE_S)
        follower.resume()
        e.heal()
        assert writer.reply()[2] == 0
        assert reader.call(zkjute.request(1, zkjute.SYNC, zkjute.string("/")))[2] == 0  # its server may be behind
        assert holder.children("/lock") == reader.children("/lock") == []
        eventually(leader.mode, what="a fresh renewal, without which the leader reports no mode")
        assert_still_leads(e, leader)


@pytest.mark.parametrize("home", ["leader", "observer"])
def test_a_client_without_ephemeral_znodes_leaves_an_isolated_leader_with_its_session(build_dir, home):
    with RelayedEnsemble(build_dir, "qqqQ", PROPS) as e:
        old = wait_for_heartbeats(e)
        majority = [s for s in e.servers[:3] if s is not old]  # not by mode: a stalled follower reports none
        minority = {"leader": old, "observer": e.servers[3]}
        client = rawzk.RawClient(minority[home].port, timeout_ms=6000)
        cut = time.monotonic()
        for a, b in itertools.product(minority.values(), majority):
            e.cut(a, b)
        with pytest.raises(ConnectionError):
            while time.monotonic() < cut + 20:
                client.children("/")
                time.sleep(0.05)
            pytest.fail(e.logs())
        assert time.monotonic() - cut > 2
        moved = eventually(lambda: rawzk.RawClient(majority[0].port, timeout_ms=6000, session=client.session,
                                                   passwd=client.passwd), what=e.logs)
        assert moved.timeout_ms == 6000, e.logs()
        e.heal()
        eventually(lambda: old.mode() == "follower", what=e.logs)


def test_a_paused_follower_causes_no_election(build_dir):
    with Ensemble(build_dir, "qqq", PROPS) as e:
        leader, follower = wait_for_heartbeats(e), e.followers()[0]
        follower.pause()
        time.sleep(OUTAGE_S)
        follower.resume()
        assert_equal_trees(e)
        assert_still_leads(e, leader)
        assert figure(follower, "looking_count") == 1


def test_a_follower_that_is_cut_off_from_the_leader_alone_causes_no_election(build_dir):
    with RelayedEnsemble(build_dir, "qqq", PROPS) as e:
        leader, follower = wait_for_heartbeats(e), e.followers()[0]
        looks = [figure(s, "looking_count") for s in e.servers]
        e.cut(leader, follower)
        time.sleep(OUTAGE_S)
        e.heal()
        assert_equal_trees(e)
        assert [figure(s, "looking_count") for s in e.servers] == looks, e.logs()


@pytest.mark.parametrize("kinds", ["qqq", "qqqQ"])
def test_one_member_without_heartbeats_leaves_the_decision_to_sync_limit(build_dir, kinds):
    e = Ensemble(build_dir, kinds, PROPS)
    e.servers[0 if kinds == "qqq" else 3].props["quoll.leaderTimeoutMs"] = 0
    with e:
        eventually(lambda: all(figure(s, "leader_timeout_ms") == 0 for s in e.servers), what=e.logs)
        leader = e.leader()
        leader.pause()
        time.sleep(OUTAGE_S)
        leader.resume()
        assert_equal_trees(e)
        assert_still_leads(e, leader)


def test_a_leader_with_a_stalled_disk_transfers_leadership_once(build_dir, stallable):
    with Ensemble(build_dir, "qqq", PROPS) as e:
        old = wait_for_heartbeats(e)
        identity(e)  # its creation is the last write that the core thread waits for
        load = Load(",".join(s.address for s in e.followers()))
        load.progress()
        stallable(old).touch()
        new = next_leader(e, old)
        load.progress()
        stallable(old).unlink()
        eventually(lambda: old.mode() == "follower", what=e.logs)
        assert figure(old, "slow_disk_transfer_count") == 1
        stallable(new).touch()
        time.sleep(OUTAGE_S)
        load.progress()
        stallable(new).unlink()
        assert figure(new, "slow_disk_transfer_count") == 0
        assert load.finish() <= assert_equal_trees(e).keys()


def test_a_leader_with_a_slow_disk_keeps_its_role_while_it_has_clients(build_dir, stallable):
    with Ensemble(build_dir, "qqq", PROPS) as e:
        leader = wait_for_heartbeats(e)
        identity(e)
        holder = rawzk.RawClient(leader.port, timeout_ms=4000)
        stallable(leader).touch()
        assert holder.call(rawzk.create(1, "/lock", flags=1))[2] == 0
        for xid in range(2, 17):
            time.sleep(0.2)
            assert holder.call(rawzk.set_data(xid, "/lock", b"x"))[2] == 0
        assert_still_leads(e, leader)
        holder.close()
        next_leader(e, leader)
        stallable(leader).unlink()


def test_a_leader_with_a_stalled_disk_transfers_leadership_before_its_log_fills_the_memory(build_dir, stallable):
    with Ensemble(build_dir, "qqq", {**PROPS, "quoll.memoryInMb": 128}) as e:
        old = wait_for_heartbeats(e)
        identity(e)
        idle, writer = connect(old.address), connect(e.followers()[0].address)
        stallable(old).touch()
        for _ in range(40):
            writer.retry(writer.set, "/", bytes(500_000))
        next_leader(e, old)
        stallable(old).unlink()
        close(idle, writer)


def test_a_leader_with_a_stalled_disk_disconnects_short_sessions_before_they_expire(build_dir, stallable):
    """Curator and kazoo trust a lock for as long as their pings are answered."""
    with Ensemble(build_dir, "qqq", {**PROPS, "tickTime": 200, "syncLimit": 20, "initLimit": 100}) as e:
        old = wait_for_heartbeats(e)
        identity(e)
        rival = connect(e.followers()[0].address)
        holder = rawzk.RawClient(old.port, timeout_ms=1000)
        assert holder.call(rawzk.create(1, "/lock", flags=1))[2] == 0
        stallable(old).touch()
        rival.create_async("/write")

        def holder_is_disconnected():
            is_free = not rival.exists("/lock")
            try:
                holder.call(rawzk.with_watch(2, rawzk.EXISTS, "/lock", False))
            except ConnectionError:
                return True
            if is_free:
                pytest.fail(f"the old leader serves a session that has expired\n{e.logs()}")
            return False

        try:
            eventually(holder_is_disconnected, what=e.logs)
        finally:
            stallable(old).unlink()
            close(rival)


def test_disks_that_all_stall_cause_no_election_even_during_a_reconfiguration(build_dir, stallable):
    """The thread that sends heartbeats writes the proposed membership itself."""
    props = {**PROPS, "reconfigEnabled": "true", "DigestAuthenticationProvider.superDigest": SUPER_DIGEST}
    with Ensemble(build_dir, "qqqQ", props) as e:
        leader = wait_for_heartbeats(e)
        client = connect(leader.address, timeout=30, auth_data=[("digest", SUPER)])
        for s in e.servers:
            stallable(s).touch()
        done = client.reconfig_async(None, "4", None, -1)
        time.sleep(OUTAGE_S)
        assert not done.ready()
        for s in e.servers:
            stallable(s).unlink()
        done.get(timeout=30)
        assert_still_leads(e, leader)
        assert figure(leader, "slow_disk_transfer_count") == 0
        close(client)
