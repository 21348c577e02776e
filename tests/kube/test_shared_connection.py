"""All lists and watches share one HTTP/2 connection to the real API server, and none of them stalls on it."""
import time

from harness.kube_api import Dump

NS = "shared-connection"
SERVICES = f"/api/v1/namespaces/{NS}/services"
SLICES = f"/apis/discovery.k8s.io/v1/namespaces/{NS}/endpointslices"


def create(cp, name, size):
    metadata = {"name": name, "annotations": {"padding": "x" * size}}
    cp.send("POST", SERVICES, {"metadata": metadata, "spec": {"clusterIP": "None"}})
    cp.send("POST", SLICES, {"metadata": metadata, "addressType": "IPv4", "endpoints": []})


def test_large_and_small_objects_arrive_without_further_traffic(control_plane):
    control_plane.kubectl("create", "namespace", NS)
    for i in range(20):
        create(control_plane, f"listed-{i}", 200000)
    dump = Dump("api", f"kubeconfig={control_plane.kubeconfig}", f"ns={NS}", "page_limit=7")
    try:
        dump.until_synced()
        for i, size in enumerate([10, 3000, 17000, 200000] * 5):
            create(control_plane, f"added-{i}", size)
            began = time.monotonic()
            dump.until(lambda: dump.has("Service", NS, f"added-{i}") and dump.has("EndpointSlice", NS, f"added-{i}"))
            assert time.monotonic() - began < 20, "it came only with the next bookmark or health check"
        assert len(dump.names("Service")) == 40 and dump.problems() == []
    finally:
        assert dump.close() == 0
        control_plane.kubectl("delete", "namespace", NS, "--wait=false")
