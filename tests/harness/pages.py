"""The files of the repository, for the tests of the documentation."""
import subprocess
import tempfile

from harness.paths import TOP


def tracked(*patterns):
    """In a copy without a usable repository, all files count that .gitignore does not exclude."""
    def listed(repository, *options):
        command = ["git", f"--git-dir={repository}", "--work-tree=.", "ls-files", "-z", *options, *patterns]
        return subprocess.run(command, cwd=TOP, capture_output=True, text=True, check=True).stdout

    try:
        names = listed(".git")
    except subprocess.CalledProcessError:
        with tempfile.TemporaryDirectory() as empty:
            subprocess.run(["git", "init", "--quiet", "--bare", empty], capture_output=True, check=True)
            names = listed(empty, "--others", "--exclude-standard")
    return [TOP / name for name in names.split("\0") if name and not (TOP / name).is_symlink()]
