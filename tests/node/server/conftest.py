import pytest
from server_world import serving


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("served") / "home", http_hosts=("hive.test",)) as found:
        yield found
        assert [each["reason"] for each in found.living.logged("request_failed")] == []
