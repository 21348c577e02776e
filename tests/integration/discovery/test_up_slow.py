"""`quoll up` on a slow disk."""

from harness.paths import TOP, preloadable
from harness.quollproc import QuollUp
from harness.zkserver import free_port

SHOP = TOP / "examples" / "shop"


def test_the_first_words_wait_for_the_disk(build_dir):
    slow = {"LD_PRELOAD": preloadable(build_dir / "tests" / "drivers" / "slow_disk.so")}
    with QuollUp(build_dir, "--manifests", SHOP, "--node-ports", "off", "--map", f"{free_port()}=cart.shop:http", env=slow) as up:
        text = up.banner()
        assert "dig " in text and "kubernetes.default" not in text, "a Service that is known"
