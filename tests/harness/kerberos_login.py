"""JAAS sections and principals for Kerberos."""


from harness import apache
from harness.quorum_sasl import set_jaas

HOST, MODULE = "zookeeper/127.0.0.1", "com.sun.security.auth.module.Krb5LoginModule"


def section(name, keytab, principal):
    return (f'{name} {{\n  {MODULE} required\n  useKeyTab=true storeKey=true useTicketCache=false\n'
            f'  keyTab="{keytab}"\n  principal="{principal}";\n}};\n')


def put_into_realm(made, kdc, jaas="jaas.conf"):
    set_jaas(made, kdc.dir / jaas)
    if isinstance(made, apache.ApacheServer):
        made.env["JAVA_TOOL_OPTIONS"] += f" -Djava.security.krb5.conf={kdc.config}"
    return made
