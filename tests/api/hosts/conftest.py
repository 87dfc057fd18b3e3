from tests.support.hosts.fixtures import in_place, project, served, team, user  # noqa: F401
