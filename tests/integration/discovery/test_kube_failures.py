"""One object that fails, or one connection that dies, does not hold up the rest."""
import json
import select
import socket
import subprocess
import threading
import time

import pytest

from harness.clock import ManualClock
from harness.gate import Gate
from harness.kube_access import plugin
from harness.kube_api import ApiServer, Dump, PublishedCluster, event, list_of, service, status, write_kubeconfig
from harness.pki import Pki
from harness.processes import lives
from harness.quollproc import QuollProcess, quoll
from harness.reference import stated
from harness.zkserver import WAIT_S, eventually, free_port

ODD_JSON = [b'{"f:a\\u0000b": {}}', b"[" * 9000 + b"]" * 9000, b'"\\ud800"', b"1e999", b"1" * 30, b'"\xff"']


def with_odd_field(obj, odd):
    obj = {**obj, "metadata": {**obj["metadata"], "managedFields": [{"fieldsV1": "ODD"}]}}
    return json.dumps(obj).encode().replace(b'"ODD"', odd)


@pytest.fixture
def cluster():
    cluster = PublishedCluster()
    yield cluster
    cluster.stop()


@pytest.fixture
def tree(request):
    return "/" + request.node.name.replace("[", "-").strip("]")


@pytest.fixture
def register(zk, tree):
    def function(name, address, **fields):
        data = json.dumps({"address": address, "port": 80, **fields}).encode()
        zk.create(f"{tree}/{name}/{address}", data, makepath=True)
    return function


@pytest.fixture
def publish(build_dir, server, cluster, tree, tmp_path):
    def function(url=cluster.url):
        config = write_kubeconfig(tmp_path / "config", url, {"insecure-skip-tls-verify": True})
        return QuollProcess(build_dir, "publish", "--zk", server.address, "--kubeconfig", config, "--to", "default",
                            "--from", f"curator={tree}", "--settle", "0s")
    return function


def addresses(cluster, name):
    return sorted(e["addresses"][0] for s in list(cluster.objects["endpointslices"].values())
                  if s["metadata"]["labels"]["kubernetes.io/service-name"] == name for e in s["endpoints"])


def intercept(cluster, name, function):
    """function(request) handles the creation of this Service."""
    def before(request):
        if request.method == "POST" and json.loads(request.body)["metadata"]["name"] == name:
            function(request)
            return True
        return cluster.keep(request)
    cluster.before = before


def creations(cluster, name):
    return [r for r in cluster.seen("services") if r.body and json.loads(r.body)["metadata"]["name"] == name]


def test_odd_json_in_lists_and_watches(tmp_path):
    listed = b",".join(with_odd_field(service(f"listed-{i}", 1), odd) for i, odd in enumerate(ODD_JSON))
    page = json.dumps(list_of("Service", ["ITEMS", service("plain", 1)], 5)).encode().replace(b'"ITEMS"', listed)

    def watch(request):
        request.begin_stream()
        for i, odd in enumerate(ODD_JSON):
            request.chunk(event("ADDED", "OBJ").replace(b'"OBJ"', with_odd_field(service(f"added-{i}", 6 + i), odd)))
        request.hold()

    api = ApiServer(handlers={"services": [lambda r: r.answer(page)], "services?watch": [watch]})
    dump = Dump("api", f"kubeconfig={write_kubeconfig(tmp_path / 'config', api.url)}")
    try:
        dump.until(lambda: len(dump.names("Service")) == 2 * len(ODD_JSON) + 1, "all Services")
        assert len(api.seen("services")) == 2
        for name in set(dump.names("Service")) - {"plain"}:
            assert dump.objects["Service", "default", name]["spec"] == service(name, 1)["spec"]
            assert sum(f"Service default/{name}," in p for p in dump.problems()) == 1
    finally:
        assert dump.close() == 0
        api.stop()


def test_sync_names_a_skipped_object_until_it_is_fixed(build_dir, server, tmp_path):
    broken, fixed = {**service("broken", 1), "spec": {"ports": [{"port": "x"}]}}, threading.Event()

    def watch(request):
        request.begin_stream()
        fixed.wait()
        request.chunk(event("MODIFIED", service("broken", 6)))
        request.hold()

    api = ApiServer(handlers={"services": [lambda r: r.answer(list_of("Service", [broken, service("web", 1)], 5))],
                              "services?watch": [watch]})
    series = 'quoll_sync_skipped_object{kind="Service",object_namespace="default",name="broken"} 1'
    try:
        with QuollProcess(build_dir, "sync", "--zk", server.address, "--kubeconfig",
                          write_kubeconfig(tmp_path / "config", api.url)) as sync:
            eventually(lambda: series in sync.http("/metrics")[1], what=sync.log_tail)
            assert "default/broken" in sync.log_tail() and 'name="web"' not in sync.http("/metrics")[1]
            fixed.set()
            eventually(lambda: series not in sync.http("/metrics")[1], what=sync.log_tail)
    finally:
        fixed.set()
        api.stop()


@pytest.mark.parametrize("code", [403, 429, 500])
def test_refused_service_holds_up_no_other(cluster, register, publish, code):
    """The refused one waits for its Retry-After."""
    intercept(cluster, "late", lambda r: r.answer(status(code, "X", "range is full"), code, ["Retry-After: 300"]))
    register("late", "10.0.0.9")
    with publish() as p:
        series = 'quoll_publish_failing_object{kind="Service",object_namespace="default",name="late"}'
        eventually(lambda: p.metric(series) == 1, what=p.log_tail)
        assert "cannot write Service default/late" in p.log_tail() and "range is full" in p.log_tail()
        for i in 1, 2, 3:
            register("web", f"10.0.0.{i}")
            eventually(lambda: len(addresses(cluster, "web")) == i, what=p.log_tail)
        assert len(creations(cluster, "late")) == 1 and p.metric("quoll_publish_in_step") == 0


def test_refused_service_is_retried_and_forgotten(cluster, register, publish):
    intercept(cluster, "late", lambda r: r.answer(status(500, "X"), 500))
    register("late", "10.0.0.9")
    with publish() as p:
        eventually(lambda: len(creations(cluster, "late")) >= 2, what=p.log_tail)
        cluster.before = cluster.keep
        eventually(lambda: p.metric("quoll_publish_in_step") == 1, what=p.log_tail)
        assert addresses(cluster, "late") and "quoll_publish_failing_object{" not in p.http("/metrics")[1]
        assert p.log_tail().count("cannot write") == 1


def test_slow_write_is_awaited_and_holds_up_no_other(cluster, register, publish):
    """An admission webhook that hangs delays a write by 10 s; a client that leaves loses the write."""
    others_done = threading.Event()

    def admit(request):
        left = select.select([request.sock], [], [], 6)[0]
        if not left and others_done.wait(60):
            cluster.keep(request)

    intercept(cluster, "slow", admit)
    register("slow", "10.0.0.9")
    with publish() as p:
        eventually(lambda: creations(cluster, "slow"), what=p.log_tail)
        register("web", "10.0.0.1")
        eventually(lambda: addresses(cluster, "web"), what=p.log_tail)
        others_done.set()
        eventually(lambda: addresses(cluster, "slow"), what=p.log_tail)
        assert p.metric("quoll_publish_errors_total") == 0


def test_every_skipped_registration_is_logged(zk, tree, cluster, register, publish):
    register("web", "240.0.0.1", sslPort=-1)
    register("web", "10.0.0.2", sslPort=70000)
    for address in "127.0.1.1", "169.254.0.1":
        register("web", address)
    zk.create(f"{tree}/web/binary", b"\x0c\x00\x01", ephemeral=True)
    with publish() as p:
        eventually(lambda: addresses(cluster, "web") == ["10.0.0.2", "240.0.0.1"], what=p.log_tail)
        for znode in "10.0.0.2", "127.0.1.1", "169.254.0.1", "binary":
            assert p.log_tail().count(f"{tree}/web/{znode}:") == 1


@pytest.fixture
def http2(cluster, tmp_path):
    """HAProxy speaks HTTP/2 for the cluster, behind a relay."""
    port, pem = free_port(), Pki(tmp_path, "ca").key("server")[0]
    (tmp_path / "haproxy.cfg").write_text(
        "global\n maxconn 50\n nbthread 1\nlisten api\n mode http\n timeout connect 1m\n timeout client 5m\n"
        f" timeout server 5m\n bind 127.0.0.1:{port} ssl crt {pem} alpn h2\n server api 127.0.0.1:{cluster.port}\n")
    with subprocess.Popen(["haproxy", "-db", "-f", tmp_path / "haproxy.cfg"]) as haproxy:
        relay = Gate(port)
        try:
            eventually(lambda: socket.create_connection(("127.0.0.1", port)).close() is None, what="HAProxy")
            yield relay
        finally:
            relay.close()
            haproxy.kill()


def test_silent_http2_connections_are_replaced(cluster, register, publish, http2):
    """That of the writes after 18 s, that of the idle watches after 25 s."""
    register("web", "10.0.0.1")
    with publish(f"https://127.0.0.1:{http2.listener.getsockname()[1]}") as p:
        eventually(lambda: p.metric("quoll_publish_in_step") == 1 and addresses(cluster, "web"), what=p.log_tail)
        cluster.wait_requests(1, "services", watch=True)
        http2.silence()
        register("web", "10.0.0.2")
        eventually(lambda: len(addresses(cluster, "web")) == 2, timeout=60, what=p.log_tail)
        assert "no response to a health check" in p.log_tail()
        eventually(lambda: len(cluster.seen("services", watch=True)) == 2, timeout=90, what=p.log_tail)


def test_slow_write_on_a_healthy_http2_connection_is_awaited(cluster, register, publish, http2):
    def admit(request):
        cluster.wait_requests(2, "livez")
        cluster.keep(request)

    intercept(cluster, "slow", admit)
    register("slow", "10.0.0.9")
    with publish(f"https://127.0.0.1:{http2.listener.getsockname()[1]}") as p:
        eventually(lambda: addresses(cluster, "slow"), what=p.log_tail)
        assert p.metric("quoll_publish_errors_total") == 0


def test_watch_events_on_http2_do_not_wait_for_further_traffic(cluster, http2, tmp_path):
    streaming = threading.Event()
    cluster.on("services?watch", lambda r: (r.begin_stream(), streaming.set(), r.hold()))
    url = f"https://127.0.0.1:{http2.listener.getsockname()[1]}"
    dump = Dump("api", f"kubeconfig={write_kubeconfig(tmp_path / 'config', url, {'insecure-skip-tls-verify': True})}")
    try:
        assert streaming.wait(60)
        for size in 1500, 3000, 9000, 200000:
            padded, began = service(f"web-{size}", size), time.monotonic()
            padded["metadata"]["annotations"] = {"padding": "x" * size}
            cluster.seen("services", watch=True)[0].chunk(event("ADDED", padded))
            dump.until(lambda: dump.has("Service", "default", f"web-{size}"), "the event")
            assert time.monotonic() - began < 20, "it came only with the health check"
    finally:
        assert dump.close() == 0


def test_a_dry_run_gives_up_on_a_failing_api_server(build_dir, server, tmp_path):
    config = write_kubeconfig(tmp_path / "config", f"https://127.0.0.1:{free_port()}")
    done = quoll(build_dir, "publish", "--dry-run", "--zk", server.address, "--kubeconfig", config, check=False)
    assert done.returncode == 3 and "giving up" in done.stderr, done.stderr


# ---- the times of docs/kubernetes-api.md, on a manual clock ----

def stated_ms(phrase):
    return 1000 * stated(phrase, "../kubernetes-api.md")


@pytest.fixture
def clock(build_dir, tmp_path):
    return ManualClock(build_dir, tmp_path)


@pytest.fixture
def watcher(clock, tmp_path):
    def function(url, user=None):
        config = write_kubeconfig(tmp_path / "config", url, {"insecure-skip-tls-verify": True}, user)
        dumps.append(Dump("api", f"kubeconfig={config}", env=clock.env))
        return dumps[-1]

    dumps = []
    yield function
    assert [dump.close() for dump in dumps] == [0]


def reports(dump, text):
    return lambda: dump.stats() and any(text in problem for problem in dump.problems())


def test_time_to_connect(clock, watcher):
    """The TLS handshake gets no response."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(WAIT_S)
        dump = watcher(f"https://127.0.0.1:{listener.getsockname()[1]}")
        with listener.accept()[0] as connection:
            assert connection.recv(1)
            clock.expect_after(stated_ms("connecting | Fails after # s"), reports(dump, "time"))


def test_time_for_a_list_that_stalls(cluster, clock, watcher):
    cluster.before = lambda request: request.resource == "services" and not request.hold()
    dump = watcher(cluster.url)
    cluster.wait_requests(1, "services")
    clock.expect_after(stated_ms("a list that stalls | Fails after # s"), reports(dump, "no response for"))


def test_time_for_a_write(build_dir, server, cluster, register, tree, clock, tmp_path):
    intercept(cluster, "slow", lambda request: request.hold())
    register("slow", "10.0.0.9")
    config = write_kubeconfig(tmp_path / "config", cluster.url)
    p = QuollProcess(build_dir, "publish", "--zk", server.address, "--kubeconfig", config, "--to", "default",
                     "--from", f"curator={tree}", "--settle", "0s", env=clock.env)
    with p.start(ready=False):
        began_ms = clock.shared.now_ms
        clock.run_until(lambda: creations(cluster, "slow"), p.log_tail)
        unsure_ms = clock.shared.now_ms - began_ms  # the request was sent at some time in it
        clock.advance(stated_ms("a write, or a list that stalls | Fails after # s") - unsure_ms - 1)
        assert p.metric("quoll_publish_errors_total") == 0
        clock.jump(unsure_ms + 1)
        eventually(lambda: "cannot write Service default/slow" in p.log_tail(), what=p.log_tail)


def test_pauses_before_a_failed_list_is_repeated(cluster, clock, watcher):
    """The pauses are random, and their upper bound grows to the stated one. The test ends before a watch times out."""
    tenths, most_s = stated("Retried after 0.# to # s", "../kubernetes-api.md")
    cluster.before = lambda request: request.resource == "services" and not request.answer(status(500, "X"), 500)
    dump = watcher(cluster.url)
    eventually(lambda: dump.stats()["watches"] == 2)  # another list that is still in flight would time out
    for failures in range(1, 13):
        eventually(lambda: dump.stats()["errors"] == failures)
        clock.advance(100 * tenths - 1)
        assert len(cluster.seen("services")) == failures
        clock.jump(1000 * most_s - 100 * tenths + 1)
        cluster.wait_requests(failures + 1, "services")


@pytest.mark.parametrize("response_due, phrase", [(False, "connection | After # s"), (True, "or # s if a response")],
                         ids=["idle", "response due"])
def test_times_of_the_http2_health_check(cluster, http2, clock, watcher, response_due, phrase):
    cluster.before = lambda request: response_due and request.resource == "services" and not request.hold()
    cluster.on("livez", lambda request: request.hold())
    dump = watcher(f"https://127.0.0.1:{http2.port}")
    eventually(lambda: dump.stats()["watches"] == 3 - response_due and cluster.seen("services"))
    clock.advance(stated_ms(phrase) - 1)
    assert dump.stats() and not cluster.seen("livez")
    clock.advance(2, step_ms=1)  # a timer of libcurl that is due at the same time delays the check by 1 ms
    cluster.wait_requests(1, "livez")
    clock.expect_after(stated_ms("Without any response in # s") - 1, reports(dump, "no response to a health check"),
                       slack_ms=1)


def test_time_for_a_credential_plugin(clock, watcher, tmp_path):
    dump = watcher(f"https://127.0.0.1:{free_port()}", plugin(script=f"echo $$ >{tmp_path}/pid; exec sleep 600"))
    pid = eventually(lambda: int((tmp_path / "pid").read_text()))
    clock.expect_after(60 * stated_ms("is killed after # minutes"), reports(dump, "did not exit"), step_ms=60_000)
    eventually(lambda: not lives(pid))
