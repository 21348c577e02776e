"""Ensembles whose servers authenticate by SASL."""
import re


from harness import apache
from harness.quorum_tls import logs_say, start_without, try_one

SECRET = 'between servers, \\"quoted\\"'
MODULE = "org.apache.zookeeper.server.auth.DigestLoginModule"
ON = {
    "quorum.auth.enableSasl": "true",
    "quorum.auth.learnerRequireSasl": "true",
    "quorum.auth.serverRequireSasl": "true",
}


def jaas(where, name="jaas.conf", user="quorum", learner=SECRET, server=SECRET, module=MODULE):
    path = where / name
    path.write_text(
        f'// between servers\nQuorumServer {{\n  {module} required\n  user_{user}="{server}";\n}};\n'
        f'QuorumLearner {{\n  {module} required\n  username="{user}"\n  password="{learner}";\n}};\n'
    )
    return path


def set_jaas(server, path):
    """Ours reads the key, Apache's JVM the property of that name."""
    if not isinstance(server, apache.ApacheServer):
        server.props["java.security.auth.login.config"] = path
    else:
        server.env["JAVA_TOOL_OPTIONS"] = f"-Djava.security.auth.login.config={path}"


def no_secret(ens):
    for s in ens.servers:
        assert "between servers, " not in s.log_path.read_text()


def authenticated(server, port):
    return re.search(rf"{port} port authenticated as quorum", server.log_path.read_text())


def authenticated_by_apache(server):
    """Somebody, on the election port."""
    return re.search(
        r"QuorumConnectionThread.*Successfully completed the authentication using SASL. learner addr",
        server.log_path.read_text(),
    )


def outsider_is_refused(ens, outsider, told, where):
    try:
        start_without(ens, outsider)
        try_one(ens)
        logs_say(where, told)
        assert outsider.mode() is None
        no_secret(ens)
    finally:
        ens.close()
