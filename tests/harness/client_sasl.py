"""Servers and clients that authenticate by SASL."""
import subprocess

import puresasl.client
import pytest

from kazoo.security import ACL, Id

from harness import apache
from harness import rawzk
from harness.quollens import QuollMember
from harness.skipping import need_apache
from harness.quorum_sasl import set_jaas

SASL, PROVIDER = 102, {"authProvider.sasl": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"}
PASSWORDS = {"joe": 'joe\'s \\"secret\\"', "ann": "ann's secret", "super": "super's secret", "root": "root's secret",
             "rooted": "rooted's secret", "roo": "roo's secret"}
MODULE = "org.apache.zookeeper.server.auth.DigestLoginModule"
KINDS = pytest.mark.parametrize("kind", ("q", "a"), ids=("quoll", "apache"))


def secret(user):
    return PASSWORDS[user].replace("\\", "")


def server(build_dir, kind, jaas, props=None):
    props = {**PROVIDER, **(props or {})}
    if kind == "a":
        need_apache()
        made = apache.ApacheServer(props=props)
    else:
        made = QuollMember(build_dir, 1, props)
    if jaas:
        set_jaas(made, jaas)
    return made


def as_user(user, password=None):
    """kazoo's arguments."""
    return {"sasl_options": {"mechanism": "DIGEST-MD5", "username": user, "password": password or secret(user)}}


def acl(scheme, name):
    return [ACL(31, Id(scheme, name))]


def exchange(client, user, password):
    """The (error, token) of every answer."""
    sasl = puresasl.client.SASLClient(
        "zk-sasl-md5", service="zookeeper", mechanism="DIGEST-MD5", username=user, password=password
    )
    answers, token = [], b"ignored"  # the server begins
    for _ in range(2):
        answers.append(send(client, token))
        if answers[-1][0] != 0 or answers[-1][1] is None:
            break
        token = sasl.process(answers[-1][1])
    return answers


def send(client, token):
    _, zxid, err, body = client.call(rawzk.request(7, SASL, rawzk.string(token) if token is not None else b"\xff" * 4))
    assert zxid == 0
    return err, None if body == b"\xff" * 4 else body[4:]


def is_closed(client):
    with pytest.raises(ConnectionError):
        client.frame()
    return True


def java_cli(address, jaas, *words, system=None):
    """A command of Apache's own client."""
    properties = {"java.security.auth.login.config": jaas, **(system or {})}
    made = subprocess.run(
        [
            "java",
            "-Xmx128m",
            "-XX:+UseSerialGC",
            "-XX:TieredStopAtLevel=1",
            *(f"-D{k}={v}" for k, v in properties.items()),
            "-cp",
            ":".join(map(str, [apache.JAR, apache.LOGGER, apache.JAR.with_name("commons-cli.jar")])),
            "org.apache.zookeeper.ZooKeeperMain",
            "-server",
            address,
            *words,
        ],
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    return made.stdout + made.stderr
