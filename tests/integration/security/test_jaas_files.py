"""JAAS files give the accounts that Java's own parser finds in them, or are refused as Java refuses them."""
import base64

import pytest

from harness.oracle import running_oracle
from harness.quollens import QuollMember
from harness.quollproc import quoll
from harness.zkserver import free_port

MODULE = "org.apache.zookeeper.server.auth.DigestLoginModule required"


def section(options):
    return f"Server {{ {MODULE} {options}; }};\n"


JOE = section('user_joe="pw"')
ACCEPTED = {
    "repeated user": section('user_joe="old" user_ann="x" user_joe="new"'),
    "several modules": 'Server { a.B optional user_joe="old" user_ann="x"; a.C Required user_joe="new"; };',
    "Kafka's module": 'Server { org.apache.kafka.common.security.plain.PlainLoginModule required username="k" '
                      'password="x" user_joe="pw"; };',
    "no user": section('username="joe" password="pw"'),
    "quoted names": '"Server" { "a.B" "required" "user_joe@shop"="pw"; };',
    "name in single quotes": JOE.replace("Server", "'Server'"),
    "escapes": section(r'user_a="\a\b\f\n\r\t\v" user_b="\"\\\q\9" user_c="\101\61x\477\351"'),
    "escaped line end": section('user_joe="a\\\nb"'),
    "words": section("user_a=x1.2-y user_b=$_* user_c=gr\u00fc\u00df\u20ac"),
    "slash in a word": section("user_joe=pw/rest ;};\n"),
    "open quote": section('user_joe="pw ;\n'),
    "comments": '/* { */ // Server {\n/ x\nServer/**/{ a.B required user_joe/*/*/="/*//"; }; /* open',
    "control characters": JOE.replace(" ", "\x01\x0c"),
    "CR line ends": "// note\r" + JOE,
    "properties": section('user_a="${user.name}" user_b="a${/}${user.home}" user_c="${{x}}y${z" "user_${x}"=pw'),
    "unused sections": 'Client { a.B required username="${user.name}"; }; Empty { }; 7 { };' + JOE,
    "empty section": "Server { };",
}
REFUSED = {
    "repeated section": JOE + JOE,
    "number": section("user_joe=1234"),
    "word after a digit": section("user_joe=1abc"),
    "minus": section("user_joe=-x"),
    "single quotes": section("user_joe='pw'"),
    "at sign": section("user_joe@shop=pw"),
    "unquoted path": section("keyTab=/etc/zk.keytab"),
    "comma": section('user_joe="pw", user_ann="pw"'),
    "hash comment": "# accounts\n" + JOE,
    "unknown property": section('user_joe="${no.such.property}"'),
    "no control flag": 'Server { a.B user_joe="pw"; };',
    "no semicolon after the module": 'Server { a.B required user_joe="pw" };',
    "no semicolon after the section": JOE.rstrip(";\n"),
    "open brace before it": "Client { a.B required;\n" + JOE,
}


@pytest.fixture(scope="module", name="java")
def fixture_java(tmp_path_factory):
    with running_oracle(tmp_path_factory.mktemp("jaas")) as java:
        yield java


@pytest.mark.parametrize("name", ACCEPTED)
def test_accounts_are_those_that_java_reads(build_dir, java, tmp_path, name):
    path = tmp_path / "jaas.conf"
    path.write_bytes(ACCEPTED[name].encode())
    accounts = [base64.b64decode(word).decode() for word in java("accounts", path).split()]
    props = {"java.security.auth.login.config": path, "preAllocSize": 64}
    with QuollMember(build_dir, 0, props, args=["--http-listen", "off"]) as server:
        for account in {*accounts, "joe:old", "joe:pw"}:
            done = quoll(build_dir, "ls", "/", "--zk", server.address, "--auth", f"sasl:{account}", check=False)
            assert (done.returncode == 0) == (account in accounts), (account, done.stderr)


@pytest.mark.parametrize("name", REFUSED)
def test_what_java_refuses_stops_the_start(build_dir, java, tmp_path, name):
    path = tmp_path / "jaas.conf"
    path.write_text(REFUSED[name])
    assert java("accounts", path) is None
    done = quoll(build_dir, "server", "--data", tmp_path / "data", "--client-listen", f"127.0.0.1:{free_port()}",
                 "--set", f"java.security.auth.login.config={path}", check=False)
    assert done.returncode != 0 and f"invalid JAAS file {path}:" in done.stderr
