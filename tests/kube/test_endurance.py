"""Everything that happens to a StatefulSet, again and again, while a client writes: KUBE_SECONDS long, two minutes by default.

No acknowledged write may be missing after any step, and the client keeps its session. What is printed says how often each thing happened, and for how
long the client had to wait for its next acknowledgement then."""
import collections
import itertools
import os
import random
import statistics
import threading
import time

from harness.clients import Load
from statefulset import check_writer, written

SECONDS = float(os.environ.get("KUBE_SECONDS", "120"))


def roll_out(e, pods):
    e.cp.kubectl("rollout", "restart", "statefulset", "quoll", "-n", e.ns)
    e.wait_replaced({p.uid for p in pods})


def delete(e, pods):
    e.cp.kubectl("delete", "pod", "--wait=false", "-n", e.ns, *[p.name for p in pods])
    e.nodes.wait(lambda: not {p.uid for p in pods} & set(e.nodes.pods), "new pods")


def kill(_, pods):
    for p in pods:
        p.kill()


def lose_disk(_, pods):
    pods[0].lose_disk()


# What happens, and to how many pods; None: all. A disk is lost only where others have the data.
FAULTS = {"rollout restart": (roll_out, None), "a pod deleted": (delete, 1), "all pods deleted": (delete, None),
          "kill -9": (kill, 1), "kill -9 of all": (kill, None), "a disk lost": (lose_disk, 1)}


class Steps:
    """One after the other, with what they cost the writer."""

    def __init__(self, ensemble, load, rng):
        self.e, self.load, self.rng, self.gaps = ensemble, load, rng, collections.defaultdict(list)

    def kill_one(self):
        if pods := list(self.e.nodes.pods.values()):  # the only one may be between its end and its successor
            self.rng.choice(pods).kill()

    def step(self, name, replicas, function, *args):
        """In one of four, a server is killed within the first two seconds."""
        self.load.longest = 0.0
        more = threading.Timer(self.rng.uniform(0, 2), self.kill_one)
        if self.rng.random() < 0.25:
            name = "kill -9 in the middle of a step"
            more.start()
        function(*args)
        if more.is_alive():
            more.join()
        self.e.wait_members(replicas)
        self.load.progress()
        acked = set(self.load.acked)
        assert acked <= written(self.e), f"loss after {name}\n{self.e.nodes.logs()}"
        self.gaps[name].append(self.load.longest)
        print(f"{time.strftime('%T')} {name}: {self.load.longest:.2f} s, {len(acked)} writes", flush=True)

    def table(self):
        rows = [f"{name:32} {len(gaps):4} {statistics.median(gaps):7.2f} {max(gaps):7.2f}" for name, gaps in sorted(self.gaps.items())]
        return "\n".join([f"{'longest wait of the writer, s':31} {'steps':>5} {'median':>7} {'most':>7}", *rows])


def go_round(e, steps, end):
    """From one server to three, five, three and one, with two faults at each number; each fault comes as often as the others."""
    before = 1
    faults = itertools.chain.from_iterable(steps.rng.sample(list(FAULTS), len(FAULTS)) for _ in itertools.count())
    for replicas in itertools.cycle((3, 5, 3, 1)):
        steps.step(f"{before} to {replicas} servers", replicas, e.scale, replicas)
        before = replicas
        for name in itertools.islice(faults, 2):
            function, count = FAULTS[name]
            if replicas > 1 or function is not lose_disk:
                pods = steps.rng.sample(list(e.nodes.pods.values()), count or replicas)
                steps.step(name if replicas > 1 else f"{name}, alone", replicas, function, e, pods)
        if time.monotonic() > end:
            break


def test_12_endurance(make):
    seed = random.SystemRandom().randrange(1000000)
    print(f"seed {seed}")
    end, e = time.monotonic() + SECONDS, make(1)
    e.wait_members(1)
    load = Load(e.hosts, writers=1)
    steps = Steps(e, load, random.Random(seed))
    try:
        go_round(e, steps, end)
    finally:
        print(steps.table())
    check_writer(e, load)
