"""The commands that write ACLs keep their caller's access on a server whose digestAlg is not SHA1."""
import base64
import hashlib

import pytest
from kazoo.security import ACL, Id

from harness import clients
from harness.either import either_server, server_of_each_kind
from harness.subtrees import ALICE, ALICE_ID, ALICE_ONLY, Cli, contents, fill, held_before
from harness.subtrees import fixture_cli, fixture_top  # noqa: F401

READ, ADMIN, ALL = 1, 16, 31
ANYONE = ACL(ALL, Id("world", "anyone"))
READER = ACL(READ, Id("world", "anyone"))
SHA1_ALICE = ACL(ALL, Id("digest", ALICE_ID))
BOB = "--auth", "digest:bob:secret"


def identity(user):
    return f"{user}:{base64.b64encode(hashlib.sha3_256(f'{user}:secret'.encode()).digest()).decode()}"


def entry(user, perms=ALL):
    return ACL(perms, Id("digest", identity(user)))


server = server_of_each_kind(**{"forceSync": "no", "DigestAuthenticationProvider.digestAlg": "SHA3-256",
                                "DigestAuthenticationProvider.superDigest": identity("super")})


@pytest.fixture(name="acls")
def fixture_acls(server):
    """The ACLs of a subtree, parents first."""
    superuser = clients.connect(server.address, auth_data=[("digest", "super:secret")])
    return lambda root: [acl for _, acl in contents(superuser, root).values()]


def test_the_owner_sets_and_edits_its_entry(cli, zk, top, acls):
    fill(zk, top, ["a"])
    cli("acl", "set", "-R", top, "auth::cdrwa", *ALICE)
    assert acls(top) == [[entry("alice")]] * 2
    cli("acl", "set", "-R", top, "auth::cdrwa", *ALICE)
    cli("acl", "remove", "-R", top, "auth::w", *ALICE)
    assert acls(top) == [[entry("alice", ALL - 2)]] * 2
    cli("acl", "add", "-R", top, "auth::w,world:anyone:r", *ALICE)
    assert acls(top) == [[entry("alice"), READER]] * 2


def test_the_callers_entry_is_recognized_below_a_root_without_one(cli, zk, top, acls):
    fill(zk, top, ["a"])
    cli("acl", "set", f"{top}/a", "auth::rwa", *ALICE)
    cli("acl", "remove", "-R", top, "auth::w", *ALICE)
    assert acls(top) == [[ANYONE], [entry("alice", READ | ADMIN)]]


def test_an_entry_without_the_admin_permission_is_removed_by_its_user(cli, top, acls):
    cli("acl", "add", top, "auth::rw", *ALICE)
    cli("acl", "remove", top, "digest:alice:w", *ALICE)
    assert acls(top) == [[ANYONE, entry("alice", READ)]]


def test_a_sha1_entry_can_be_added_for_a_rollback_but_does_not_replace_the_servers(cli, top, acls):
    cli("acl", "set", top, "auth::cdrwa", *ALICE)
    assert "add --force" in cli("acl", "set", top, "digest:alice:cdrwa", *ALICE, stdin="secret\n", status=1).stderr
    cli("acl", "add", top, f"digest:{ALICE_ID}:cdrwa", *ALICE)
    cli("acl", "add", top, "world:anyone:r", *ALICE)
    assert acls(top) == [[entry("alice"), SHA1_ALICE, READER]]


@pytest.mark.parametrize("action, given", [("add", "ip:127.0.0.2:r"), ("remove", "world:anyone:w"), ("add", "auth::r")])
def test_an_edit_does_not_revive_a_stored_sha1_entry(cli, zk, top, acls, action, given):
    zk.set_acls(top, [SHA1_ALICE, ACL(READ | ADMIN | 2, ANYONE.id)])
    cli("acl", action, top, f"{given},ip:127.0.0.3:r", *ALICE)
    assert [e for e in acls(top)[0] if e.id.scheme == "digest"] == [SHA1_ALICE]


def test_a_given_or_copied_sha1_entry_is_stored_as_it_is(cli, zk, top, acls):
    given = f"digest:{ALICE_ID}:cdrwa,world:anyone:cdrwa"
    fill(zk, f"{top}/a", ["child"])
    cli("cp", "-r", f"{top}/a", f"{top}/b", "--acl", given, *ALICE)
    cli("cp", "-r", f"{top}/b", f"{top}/c", *ALICE)
    cli("acl", "set", "-R", f"{top}/a", given, *ALICE)
    assert [acls(f"{top}/{name}") for name in "abc"] == [[[SHA1_ALICE, ANYONE]] * 2] * 3


def test_one_of_two_hashes_is_not_taken_for_the_servers(cli, zk, top, acls):
    sha256 = ACL(ALL, Id("digest", "alice:" + base64.b64encode(hashlib.sha256(b"alice:secret").digest()).decode()))
    for acl in [sha256, entry("alice")], [entry("alice"), sha256]:
        path = zk.create(f"{top}/n", acl=acl, sequence=True)
        for each in acl:
            assert "add --force" in cli("acl", "remove", path, f"digest:{each.id.id}:a", *ALICE, status=1).stderr


def test_several_identities_share_auth(cli, top, acls):
    cli("acl", "set", top, "auth::cdrwa", *ALICE, *BOB)
    assert sorted(acls(top)[0]) == [entry("alice"), entry("bob")]
    cli("acl", "set", top, f"digest:{identity('alice')}:cdrwa,digest:{identity('bob')}:r", *ALICE, *BOB)
    assert acls(top) == [[entry("alice"), entry("bob", READ)]]


def test_an_entry_for_one_of_several_identities_is_not_widened_and_a_lockout_is_reported(cli, top, acls):
    assert "admin permission lost" in cli("acl", "set", top, f"digest:{ALICE_ID}:cdrwa", *ALICE, *BOB, status=1).stderr
    assert acls(top) == [[ACL(ALL, Id("digest", ALICE_ID))]]


def test_a_copy_that_excludes_the_caller_is_completed(cli, zk, top, acls):
    fill(zk, f"{top}/a", ["child"])
    cli("cp", "-r", f"{top}/a", f"{top}/b", "--acl", f"digest:{identity('bob')}:cdrwa", *ALICE)
    assert acls(f"{top}/b") == [[entry("bob")]] * 2


def test_an_interim_acl_grants_nothing_to_a_second_identity(cli, server, zk, top, acls):
    fill(zk, f"{top}/a", ["child"], b"payload")
    zk.create(f"{top}/b", acl=[entry("alice"), entry("dave")])
    copy = "cp", "-r", "--force", f"{top}/a", f"{top}/b", "--acl", "auth::r", *ALICE, *BOB
    with held_before(cli, server, b"payload", *copy):
        assert acls(f"{top}/b") == [[entry("alice")]]


@pytest.mark.parametrize("interim", [[ALL], [READ, ALL]])
def test_an_interrupted_copy_is_continued(cli, zk, top, acls, interim):
    fill(zk, f"{top}/a", ["child"])
    zk.create(f"{top}/b", zk.get(f"{top}/a")[0], acl=[entry("alice", perms) for perms in interim])
    cli("cp", "-r", f"{top}/a", f"{top}/b", "--acl", "auth::r", *ALICE)
    assert acls(f"{top}/b") == [[entry("alice", READ)]] * 2


@pytest.mark.parametrize("letters, perms", [("cdrwa", ALL), ("ra", READ | ADMIN)])
@pytest.mark.parametrize("user", ["alice", "super"])
def test_a_copy_gets_the_callers_entry(cli, zk, top, acls, user, letters, perms):
    fill(zk, f"{top}/a", ["child"])
    cli("cp", "-r", f"{top}/a", f"{top}/b", "--acl", f"auth::{letters}", "--auth", f"digest:{user}:secret")
    assert acls(f"{top}/b") == [[entry(user, perms)]] * 2


@pytest.mark.parametrize("action", ["set", "add"])
def test_the_server_expands_auth_for_a_superuser(cli, top, acls, action):
    cli("acl", action, top, "auth::cdrwa", "--auth", "digest:super:secret")
    assert acls(top)[0][-1] == entry("super")


@pytest.mark.parametrize("user", ["carol", "super"])
def test_a_dry_run_and_a_plain_copy_leave_no_hash_in_the_transaction_log(cli, server, zk, top, user):
    """A server logs the first steps of a multi that has failed."""
    auth = "--auth", f"digest:{user}:secret"
    fill(zk, f"{top}/a", ["child"])
    cli("acl", "set", "-R", "--dry-run", top, "auth::cdrwa", *auth)
    cli("cp", "-r", f"{top}/a", f"{top}/b", *auth)
    logs = b"".join(log.read_bytes() for log in server.datadir.rglob("log.*"))
    assert f"{top}/b/child".encode() in logs
    assert base64.b64encode(hashlib.sha1(f"{user}:secret".encode()).digest()) not in logs
    assert b"carol:" not in logs


@pytest.mark.parametrize("skip_acl", ["no", "yes"])
def test_a_hash_from_another_server_is_neither_trusted_nor_replaced(build_dir, skip_acl):
    """This server uses SHA1, and its data came from one with SHA3-256."""
    stale = [entry("alice")] if skip_acl == "yes" else [entry("alice"), ANYONE]
    with either_server(build_dir, "quoll", skipACL=skip_acl) as sha1:
        run, alice = Cli(build_dir, sha1.address), clients.connect(sha1.address, auth_data=[("digest", "alice:secret")])
        for action, given, expected in [("add", "auth::cdrwa", stale + ALICE_ONLY), ("set", "auth::cdrwa", ALICE_ONLY),
                                        ("add", "ip:127.0.0.2:r", [*stale, ACL(READ, Id("ip", "127.0.0.2"))])]:
            path = alice.create("/n", acl=stale, sequence=True)
            run("acl", action, path, given, "--force", *ALICE)
            assert alice.get_acls(path)[0] == expected
        assert "1 unchanged" in run("acl", "remove", path, "auth::cdrwa", *ALICE).stdout
        assert "add --force" in run("acl", "remove", path, "world:anyone:cdrwa,ip:127.0.0.2:r", *ALICE, status=1).stderr
        source, target = (alice.create("/n", acl=stale, sequence=True) for _ in range(2))
        run("cp", source, target, "--acl", "auth::cdrwa", "--force", *ALICE)
        assert alice.get_acls(target)[0] == ALICE_ONLY
