"""A server with TLS, SASL and the example's Services, and a program that uses them through an installed wheel."""
import contextlib

from harness import quorum_sasl
from harness.paths import TOP
from harness.pki import Pki
from harness.quollproc import QuollUp, quoll
from harness.zkserver import eventually, free_port

PROGRAM = """
import quoll, ssl
with quoll.Client("127.0.0.1:{port}", **{options!r}) as client:
    assert client.resolve("cart.shop")
    client.get("/private")
    print(open("/proc/self/maps").read())
"""


@contextlib.contextmanager
def site(build_dir, folder, login=f'Server {{ {quorum_sasl.MODULE} required user_ann="secret"; }};', env=None):
    """Yields a function from a client's options to the program, which prints its mappings. The CA is folder/ca.pem."""
    pki, port = Pki(folder, "ca"), free_port()
    (folder / "jaas.conf").write_text(login)
    settings = {"secureClientPort": port, "secureClientPortAddress": "127.0.0.1", "ssl.clientAuth": "none",
                "ssl.keyStore.location": pki.key("zk")[0], "java.security.auth.login.config": folder / "jaas.conf",
                "kerberos.removeRealmFromPrincipal": "true",
                "authProvider.1": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"}
    with QuollUp(build_dir, "--manifests", TOP / "examples/shop", "--node-ports=off",
                 *(f"--set={key}={value}" for key, value in settings.items()), env=env) as up:
        quoll(build_dir, "create", "/private", "--acl", "sasl:ann:r", "--zk", up.zk)
        eventually(lambda: quoll(build_dir, "resolve", "cart.shop", "--zk", up.zk, check=False).returncode == 0)
        defaults = {"tls_ca": str(pki.ca), "auth": "sasl:ann:secret"}
        yield lambda **options: PROGRAM.format(port=port, options=defaults | options)
