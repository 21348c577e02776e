"""An API server that keeps objects, streams their changes, and answers 403 where a Role would."""
import contextlib
import re
import threading
from typing import Any, Callable

from harness.kube_api import ApiServer, Request, event, list_of, status

Json = dict[str, Any]


def selects(request: Request, resource: str, obj: Json) -> bool:
    meta = obj["metadata"]
    fields = "" if resource == "pods" else request.query.get("fieldSelector", "")  # no Pod has ended here
    return (
        request.resource == resource
        and namespace_of(request) in ("", meta.get("namespace"))
        and fields.removeprefix("metadata.name=") in ("", meta["name"])
    )


def namespace_of(request: Request) -> str:
    found = re.search(r"/namespaces/([^/]+)/", request.path)
    return found[1] if found else ""


class Cluster(ApiServer):
    """answer(resource, namespace) gives the HTTP status, or 0 for no answer at all. The namespace "" stands for all."""

    def __init__(self, uid: str = "uid-of-kube-system") -> None:
        super().__init__()
        self.answer: Callable[[str, str], int] = lambda resource, namespace: 200
        self.stored: dict[tuple[str, str, str], Json] = {}
        self.history: list[tuple[str, str, Json]] = []
        self.watches: list[Request] = []
        self.changing = threading.Lock()
        self.before = self.serve  # type: ignore[assignment]
        self.put("namespaces", {"metadata": {"name": "kube-system", "uid": uid}})

    def serve(self, request: Request) -> bool:
        code = self.answer(request.resource, namespace_of(request))
        with self.changing:
            if code == 200 and request.watch:
                request.begin_stream()
                since = int(request.query["resourceVersion"])
                for kind, resource, obj in self.history[since:]:
                    self.tell(request, kind, resource, obj)
                self.watches.append(request)
            elif code == 200:
                items = [o for (resource, _, _), o in self.stored.items() if selects(request, resource, o)]
                request.answer(list_of("Any", items, len(self.history)))
            elif code:
                request.answer(status(code, "Refused"), code)
        if code == 0 or (code == 200 and request.watch):
            request.hold()
        return True

    @staticmethod
    def tell(request: Request, kind: str, resource: str, obj: Json) -> None:
        if selects(request, resource, obj):
            with contextlib.suppress(OSError):  # the client has gone
                request.chunk(event(kind, obj) + b"\n")

    def change(self, kind: str, resource: str, obj: Json) -> Json:
        obj = {**obj, "metadata": {**obj["metadata"], "resourceVersion": str(len(self.history) + 1)}}
        self.history.append((kind, resource, obj))
        for request in self.watches:
            self.tell(request, kind, resource, obj)
        return obj

    def put(self, resource: str, obj: Json) -> None:
        with self.changing:
            self.stored[resource, obj["metadata"].get("namespace", ""), obj["metadata"]["name"]] = self.change(
                "MODIFIED", resource, obj
            )

    def delete(self, resource: str, namespace: str, name: str) -> None:
        with self.changing:
            self.change("DELETED", resource, self.stored.pop((resource, namespace, name)))

    def put_service(self, namespace: str, name: str, **metadata: Any) -> None:
        """With one slice, named as the controller would."""
        self.put(
            "services",
            {
                "metadata": {"name": name, "namespace": namespace, **metadata},
                "spec": {"clusterIP": "10.96.0.9", "ports": [{"name": "http", "port": 80}]},
            },
        )
        self.put_slice(namespace, name, [{"addresses": ["10.0.0.1"]}])

    def put_slice(self, namespace: str, service: str, endpoints: list[Json]) -> None:
        meta = {
            "name": f"{service}-{self.port}",
            "generateName": f"{service}-",
            "namespace": namespace,
            "labels": {"kubernetes.io/service-name": service},
        }
        self.put(
            "endpointslices",
            {
                "metadata": meta,
                "addressType": "IPv4",
                "ports": [{"name": "http", "port": 8080}],
                "endpoints": endpoints,
            },
        )
