from tests.support.hosts.fixtures import project, served, team, user  # noqa: F401
