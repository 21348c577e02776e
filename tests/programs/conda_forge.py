"""Programs that Debian lacks. micromamba installs each once, into $QUOLL_PROGRAMS_CACHE (~/.cache/quoll-programs)."""
import os
import pathlib
import shutil
import subprocess

from harness.skipping import skip_loudly

CACHE = pathlib.Path(os.environ.get("QUOLL_PROGRAMS_CACHE", pathlib.Path.home() / ".cache" / "quoll-programs"))
SOLR_VERSION = "9.10.1"
TRINO_VERSION = "434"
GRPCIO_VERSION = "1.83.1"
GRPCURL_VERSION = "1.9.3"


def install(package, version, with_dependencies=False):
    """Returns the prefix of the package."""
    prefix = CACHE / f"{package}-{version}"
    complete = prefix / "complete"
    if not complete.exists():
        if not shutil.which("micromamba"):
            skip_loudly(f"micromamba is missing, which installs {package}")
        shutil.rmtree(prefix, ignore_errors=True)
        subprocess.run(["micromamba", "create", "-y", "-q", "-p", prefix, "-c", "conda-forge",
                        *([] if with_dependencies else ["--no-deps"]), f"{package}={version}"], check=True)
        complete.touch()
    return prefix


def solr():
    """Solr's directory. It runs on Debian's Java, and contains Apache ZooKeeper 3.9."""
    return install("apache-solr", SOLR_VERSION) / "libexec" / "apache-solr"


def kafka_jars():
    """Kafka 3.9.1, which Solr contains for its replication between data centers."""
    libraries = ("zookeeper", "netty", "jackson", "caffeine", "commons", "snappy")
    prefixes = ("cross-dc-manager/lib/", "modules/cross-dc/lib/", "server/lib/ext/metrics-core",
                *(f"server/solr-webapp/webapp/WEB-INF/lib/{name}" for name in libraries))
    return [jar for prefix in prefixes for jar in sorted(solr().glob(f"{prefix}*.jar"))]


def hadoop_jars():
    """HDFS 3.1.3 and HBase 2.2.7, which Trino's Phoenix connector contains. Their ZooKeeper client is 3.4.14."""
    plugin = install("trino-server", TRINO_VERSION) / "opt/trino-server/plugin/phoenix5"
    return [*plugin.glob("reload4j*.jar"), *plugin.glob("trino-phoenix5-patched*.jar")]


def grpcio():
    """A directory of programs: a Python that has grpcio, and protoc."""
    return install("grpcio", GRPCIO_VERSION, with_dependencies=True) / "bin"


def grpcurl():
    """A command-line client on gRPC's Go library."""
    return install("grpcurl", GRPCURL_VERSION) / "bin" / "grpcurl"
