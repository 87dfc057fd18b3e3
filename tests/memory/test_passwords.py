"""A password is recognised by what surrounds it. That is a guess, so it only causes a warning."""

import pytest

from hive.errors import NotPermitted
from hive.memory.credentials import PASSWORD, credential_in, secret_in
from hive.node.memories.screening import credential_warning


@pytest.mark.parametrize(
    "text",
    [
        "postgres://app:hunter@db:5432/shop",
        "mongodb+srv://app:p%40ss@cluster0.example.net",
        "redis://:s3cret@[::1]",
        "https://ann@example.org:tr0ub4dor@git.example.org/a.git",
        "jdbc:mysql://db/shop?user=app&password=hunter",
        "Server=db;Uid=app;Pwd=hunter;",
        "export PGPASSWORD='hunter'",
        '{"password":"hunter2"}',
        "The admin password is Tr0ub4dor&3",
        "curl -H 'Authorization: Basic YW5uOmh1bnRlcjIyMg=='",
    ],
)
def test_a_password_is_found_but_is_no_credential(text):
    assert (secret_in(text.encode()), credential_in(text.encode())) == (PASSWORD, "")


@pytest.mark.parametrize(
    "text",
    [
        "postgres://app@db:5432/shop",
        "postgres://user:password@localhost/db",
        "postgres://app:${DB_PASSWORD}@db and mysql://app:***@db and amqp://app:<secret>@mq",
        "https://example.org:8443/@ann and ssh://git@example.org:22/a.git",
        "http://localhost:8080?mail=ann@example.org",
        "connect(password=os.environ['DB']) with PWD=/home/ann",
        "The password is required, and the password: optional",
        "Authorization: Bearer $TOKEN",
    ],
)
def test_a_placeholder_or_prose_is_no_password(text):
    assert secret_in(text.encode()) == ""


def test_only_a_credential_is_refused():
    assert "a password" in credential_warning("commons", [f"{PASSWORD} in a.md:1"], refuses=True)
    with pytest.raises(NotPermitted):
        credential_warning("commons", [PASSWORD, "a GitHub token"], refuses=True)
