"""The scripts of `quoll completion` in the real bash, zsh and fish."""
import os

import pytest

from harness.quollproc import quoll
from harness.tmux import Screen

CTRL_U = "\x15"
ODD_NAMES = ["a$(touch ran)", "b`touch ran`", "c;touch ran", "d'; touch ran #", 'e"; touch ran #',
             "f * ~ {x,y} !! $HOME", "g(touch ran)\\", "h:=@ é>ran"]


@pytest.fixture(params=("bash", "zsh", "fish"))
def shell(request, build_dir, server, tmp_path):
    name = request.param
    script = quoll(build_dir, "completion", name).stdout
    (tmp_path / "_quoll").write_text(script)
    (tmp_path / "bashrc").write_text("PS1='ready> '; . ./_quoll\n")
    (tmp_path / ".zshrc").write_text("PS1='ready> '; fpath=(~ $fpath); autoload compinit; compinit -uD\n")
    (tmp_path / ".local/share/fish/generated_completions").mkdir(parents=True)  # or fish reads all man pages
    command = {"bash": ["bash", "--rcfile", "bashrc"], "zsh": ["zsh", "--no-globalrcs"],
               "fish": ["fish", "-C", "function fish_prompt; printf 'ready> '; end; "
                        "set fish_autosuggestion_enabled 0; source _quoll"]}[name]
    with Screen(tmp_path, command, columns=150, PATH=f"{build_dir}:{os.environ['PATH']}") as screen:
        screen.ends_with("ready>")
        screen.name = name
        yield screen


def test_completes_commands_flags_and_paths(shell, server, zk, tmp_path):
    for typed, completed in [("quoll ensem\t", "quoll ensemble"), ("quoll config rollb\t", "quoll config rollback"),
                             ("quoll ls --recur\t", "quoll ls --recursive"), ("quoll ls -o j\t", "quoll ls -o json"),
                             ("quoll completion z\t", "quoll completion zsh"),
                             ("quoll shell -f bashr\t", "quoll shell -f bashrc"),
                             (f"quoll ls --zk {server.address} /zookeeper/q\t", "/zookeeper/quota")]:
        shell.type(CTRL_U + typed)
        shell.ends_with(completed)

    for quote in "", "'", '"':
        for name in ODD_NAMES:
            folder = zk.create("/odd", sequence=True)
            zk.create(f"{folder}/{name}", f"data of {folder}\n".encode())
            end = quote if shell.name == "zsh" else ""  # zsh leaves the quote open
            shell.type(f"{CTRL_U}quoll get --zk={server.address} {quote}{folder}/{name[0]}\t{end}\n")
            shell.shows(f"data of {folder}")
            shell.ends_with("ready>")
    assert not (tmp_path / "ran").exists()


@pytest.mark.parametrize("line", ["quoll get $'/z", "quoll get \"$(x /z", "quoll get `/z"])
def test_nothing_is_offered_inside_an_expansion(build_dir, server, line):
    assert "zookeeper" not in quoll(build_dir, "__complete", line, "/z", env={"QUOLL_ZK": server.address}).stdout


def test_unknown_shell(build_dir):
    done = quoll(build_dir, "completion", "csh", check=False)
    assert done.returncode == 2 and "expected bash, zsh or fish" in done.stderr
