"""Runs Apache ZooKeeper's Java tools."""
import subprocess


from harness import apache


def java(cls, *args):
    return subprocess.run(
        [
            "java",
            "-Xmx128m",
            "-XX:TieredStopAtLevel=1",
            "-XX:+UseSerialGC",
            "-cp",
            f"/etc/zookeeper/conf:{apache.JAR}",
            f"org.apache.zookeeper.server.{cls}",
            *map(str, args),
        ],
        capture_output=True,
        text=True,
        timeout=60,
    )
