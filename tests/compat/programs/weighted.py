"""A program written for release 1c93ab61, with the argument that it added. Do not modernize it."""
import contextlib
import time

import quoll

with quoll.register("web", 8080, address="127.0.0.1", root="/old", weight=30), \
        quoll.register("web", 8081, address="127.0.0.2", root="/old", weight="10"), \
        quoll.Picker("web.zookeeper", registry="/quoll/registry/zookeeper") as picker:
    seen: set[int] = set()
    while len(seen) < 2:
        with contextlib.suppress(quoll.NoNode, quoll.NoEndpoint):
            seen.add(picker.pick().port)
        time.sleep(0.01)
    print(round(sum(picker.pick().port == 8080 for _ in range(400)) / 100), "of 4 picks")
