"""One server of either kind, for tests that want the same of both."""
import pytest

from harness.apache import TIMING, ApacheServer
from harness.quollsrv import QuollServer
from harness.skipping import need_apache


def either_server(build_dir, kind, **props):
    """A server alone, "quoll" or "apache", with these lines in its zoo.cfg; not started."""
    if kind == "apache":
        need_apache()
        return ApacheServer(props=props)
    lines = {"preAllocSize": 1024, **props}
    return QuollServer(build_dir, args=["--http-listen", "off", *(arg for k, v in lines.items() for arg in ("--set", f"{k}={v}"))])


def server_of_each_kind(**props):
    """The fixture `server` of a test file whose tests run at both; props as above."""
    @pytest.fixture(scope="module", params=("quoll", "apache"), name="server")
    def fixture(request, build_dir):
        shared = request.param == "apache" and props.items() <= TIMING.items()
        with request.getfixturevalue("apache_pool").server() if shared else either_server(build_dir, request.param, **props) as s:
            yield s
    return fixture
