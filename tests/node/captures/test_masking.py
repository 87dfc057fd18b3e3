import pytest

from hive.node.captures.masking import masked


@pytest.mark.parametrize(
    "text",
    [
        "PASSWORD=ab(zq1",
        "PASSWORD=ab(zq1)",
        'PASSWORD="correct horse zq"',
        "password: 'a zq'",
        r'{"password": "a\" zq", "user": "ann"}',
        r'"{\"dbPass\": \"a zq\"}"',
        "'pwd' => 'a zq'",
        'env["DB_PASS"] = "a zq"',
        'password: str = "a zq"',
        "DB_PASS=zq",
        "db_pass: zqzqzq",
        "export MYSQL_PWD=zqzq",
        "Server=db;Pwd=zqzq;",
        "SECRET_KEY_BASE=zq0123",
        "**Password:** `zq5xyz`",
        "**Password**: zq5xyz",
        'the password is "a zq b"',
        "psql --password 'a zq'",
        "mysql -u root -pzq shop",
        "curl -u ann:zq localhost",
        "my password is \u201ca zq\u201d",
        "password = \u201ccorrect zq\u201d",
        "<password>a zq</password>",
        "ENV DB_PASSWORD zqzq",
        "PASSWORD_ADMIN=zq ADMINPASS=zq ROOTPW=zq",
    ],
)
def test_a_password_is_masked(text):
    assert "zq" not in masked(text)
    assert masked(f"{text} and more").endswith(" and more")


@pytest.mark.parametrize(
    "text",
    [
        "token = get_token()",
        'password = os.environ["PASSWORD"]',
        "def login(password: str) -> None:",
        "first pass: parse the file",
        'pass "--force" to it',
        "bypass=true max_tokens=4096 PWD=/srv/shop",
        "if password == other:",
        "login <user> <password> opens a session",
        "PASSWORD_MIN_LENGTH=12",
    ],
)
def test_code_and_prose_are_not_masked(text):
    assert masked(text) == text
