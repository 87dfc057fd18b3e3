import json

import pytest

from hive import NotFound, Refused, errors
from hive.api.errors import from_plain, to_plain, to_problem


@pytest.mark.parametrize("encode", [to_plain, to_problem])
def test_errors_survive_encoding(encode):
    for error in [Refused("revoked", 9, hint="h"), *(cls("m", hint="h") for cls in errors.FAMILY)]:
        copy = from_plain(json.loads(json.dumps(encode(error))))
        assert (type(copy), str(copy), vars(copy)) == (type(error), str(error), vars(error))


def test_clients_of_earlier_releases_get_an_error_type_that_they_know():
    assert to_plain(NotFound("m"))["type"] == "StateError"


@pytest.mark.parametrize("encode", [to_plain, to_problem])
@pytest.mark.parametrize(
    ("error", "is_retryable"),
    [
        (errors.StoreError("Postgres is down"), True),
        (errors.StateError("full", is_retryable=True), True),
        (errors.Refused("no_lease", 7), True),
        (errors.Refused("law_denied", 12), False),
        (errors.NotYetDurable("stored"), False),
        (errors.NotFound("no key 'connected clients'"), False),
    ],
)
def test_an_error_says_whether_a_retry_can_help(encode, error, is_retryable):
    assert encode(error)["retryable"] is is_retryable
    assert from_plain(encode(error)).is_retryable is is_retryable
