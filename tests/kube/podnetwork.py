"""The network of kubelet.py: a network namespace for each pod, names, and Services.

    pods 10.67.0.x --- bridge 10.67.0.1 in a namespace of its own --- this process

Names come from the pods' /etc/hosts, which have what a kubelet and DNS would say together. Cluster IPs are
nftables rules on the bridge. Pods reach the API server by a relay that a test can shut.
"""
import itertools
import os

from harness.gate import Gate
from harness.netlab import Host, run

SWITCH = "10.67.0.1"
serial = itertools.count()


class ApiGate(Gate):
    """From the pods to the API server."""

    def __init__(self, switch, port):
        listener = switch.socket(address=SWITCH, port=6443, timeout=None)
        listener.listen(50)
        super().__init__(port, listener)


class Network:
    """dns: can the pods find each other's names?"""

    def __init__(self, directory, namespace, dns):
        self.dir, self.namespace, self.dns = directory, namespace, dns
        self.home = os.open("/proc/self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
        self.switch = Host(self, f"switch{next(serial)}")
        self.switch.run(
            "ip",
            "-batch",
            "-",
            input=f"link add br0 type bridge\naddress add {SWITCH}/24 dev br0\nlink set br0 up\n"
            "route add 10.96.0.0/16 dev br0\n",
        )
        self.switch.run(
            "sysctl",
            "-qw",
            "net.ipv4.ip_forward=1",
            "net.ipv4.conf.all.send_redirects=0",
            "net.ipv4.conf.br0.send_redirects=0",
        )
        self.hosts, self.pod_lines, self.service_lines, self.rules = {}, {}, [], None
        self.starts = 0
        (self.dir / "resolv.conf").write_text(
            "nameserver 127.0.0.1\n"
        )  # nobody is there: a name that is not in hosts fails at once

    def host_of(self, name):
        if name not in self.hosts:
            host = self.hosts[name] = Host(self, f"pod{next(serial)}")
            self.switch.run(
                "ip",
                "-batch",
                "-",
                input=f"link add {host.name} type veth peer name eth0 netns {host.ns}\n"
                f"link set {host.name} master br0 up\n",
            )
        return self.hosts[name]

    def place(self, name, subdomain):
        """A new address; the old one is gone."""
        self.starts += 1
        address = f"10.67.0.{10 + self.starts % 240}"
        self.host_of(name).run(
            "ip",
            "-batch",
            "-",
            input=f"address add {address}/24 dev eth0\nlink set eth0 up\n" f"route add 10.96.0.0/16 via {SWITCH}\n",
        )
        full_name = f"{name}.{subdomain}.{self.namespace}.svc.cluster.local\t{name}.{subdomain}\t" if subdomain else ""
        self.pod_lines[name] = f"{address}\t{full_name}{name}"
        self.write_hosts()
        return address

    def unplug(self, name):
        """Its address goes silent. The name resolves to it until the next pod has that name, as with a DNS cache."""
        self.host_of(name).run("ip", "address", "flush", "dev", "eth0")

    def hosts_file(self, name):
        return self.dir / f"{name}.hosts"

    def write_hosts(self):
        for name, own in list(self.pod_lines.items()):
            known = [*self.pod_lines.values(), *self.service_lines] if self.dns else [own]
            self.write_in_place(
                self.hosts_file(name),
                "\n".join(["127.0.0.1\tlocalhost", f"{SWITCH}\tkubernetes.default.svc", *known, ""]),
            )

    @staticmethod
    def write_in_place(path, text):
        """Since it is mounted into a pod, and by one call, since that reads it all the time."""
        with open(path, "ab+") as f:
            size = f.tell()
        fd = os.open(path, os.O_WRONLY)
        os.pwrite(fd, text.ljust(size, "\n").encode(), 0)
        os.close(fd)

    def route(self, services, slices):
        """Forwards each cluster IP to the ready endpoints that the EndpointSlice controller has found."""
        lines, rules = [], []
        for service in services:
            name, address = service["metadata"]["name"], service["spec"].get("clusterIP", "None")
            if address == "None":
                continue
            lines.append(f"{address}\t{name}.{self.namespace}.svc.cluster.local\t{name}.{self.namespace}\t{name}")
            own = [s for s in slices if s["metadata"]["labels"]["kubernetes.io/service-name"] == name]
            for port in service["spec"]["ports"]:
                targets = [
                    (e["addresses"][0], p["port"])
                    for s in own
                    for p in s["ports"] or []
                    if p["name"] == port.get("name", "")
                    for e in s["endpoints"] or []
                    if e["conditions"]["ready"]
                ]
                match = f"ip daddr {address} {port['protocol'].lower()} dport {port['port']}"
                for i, (ip, number) in enumerate(targets):
                    rules.append(f"{match} numgen random mod {len(targets) - i} 0 dnat to {ip}:{number}")
        if lines != self.service_lines:
            self.service_lines = lines
            self.write_hosts()
        if rules != self.rules:
            self.rules = rules
            body = "\n".join(rules)
            self.switch.run(
                "nft",
                "-f",
                "-",
                input=f"""flush ruleset
                table ip services {{
                    chain services {{ {body}
                    }}
                    chain pods {{ type nat hook prerouting priority -100; jump services; }}
                    chain tests {{ type nat hook output priority -100; jump services; }}
                    chain replies {{ type nat hook postrouting priority 100; ct status dnat masquerade; }}
                    chain no_endpoints {{ type filter hook forward priority 0;
                                         ip daddr 10.96.0.0/16 meta l4proto tcp reject with tcp reset; }}
                }}""",
            )

    def close(self):
        for host in [*self.hosts.values(), self.switch]:
            os.close(host.fd)
            run("ip", "netns", "delete", host.ns)
        os.close(self.home)
