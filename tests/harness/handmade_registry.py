"""A registry with the Service web.shop, without a sync."""
import json


class Registry:
    """Written as `quoll sync` would."""

    def __init__(self, zk, path):
        self.zk, self.path = zk, path

    def put(self, name, value, **options):
        path, data = f"{self.path}/{name}", json.dumps(value).encode()
        if self.zk.exists(path):
            self.zk.set(path, data)
        else:
            self.zk.create(path, data, makepath=True, **options)

    def state(self, state):
        self.put(".leader", {"epoch": 1, "state": state})

    def service(self):
        self.put("shop", {"schema": 1})
        self.put("shop/web", {"schema": 1, "ports": [{"port": 80}]})

    def slice(self, name, *hosts):
        self.put(f"shop/web/{name}", {"schema": 1, "addressType": "IPv4", "ports": [{"port": 8080}],
                                      "endpoints": [{"address": f"10.0.0.{n}"} for n in hosts]})

    def fill(self, *hosts):
        self.service()
        self.slice("a", *hosts)
        self.state("complete")
