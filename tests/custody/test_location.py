import pytest

from hive.custody.location import parse
from hive.errors import ConfigError
from simulations.benchmarks.fixtures.softhsm import URI
from tests.support.cli.shell import typed


@pytest.mark.parametrize(
    ("uri", "problem"),
    [
        (f"{URI}&pin-value=hunter2", "secret"),
        ("pkcs11:token=a;pin-value=hunter2?module-name=a", "secret"),
        ("pkcs11:token=a?module-path=/a;pin-value=hunter2", "secret"),
        ("vault://hunter2@vault.invalid/transit", "secret"),
        ("vault://vault.invalid/transit?token=hunter2", "secret"),
        (f"{URI}&pin-source=hunter2", "relative"),
        (f"{URI}&hunter2", "unsupported"),
        (f"{URI}&algorithm=rsa", "algorithm"),
        (f"{URI}&timeout=0", "timeout"),
        ("pkcs11:token=a;token=b?module-name=a", "exactly one"),
        ("pkcs11:token=a", "module"),
        ("pkcs11:?module-name=a", "name the token"),
        ("vault+http://vault.invalid/transit", "loopback"),
        ("vault://vault.invalid/../sys", "mount"),
        ("vault://vault.invalid:x/transit", "port"),
        ("hunter2", "scheme"),
    ],
)
def test_a_bad_uri_is_refused_without_echoing_it(uri, problem):
    with pytest.raises(ConfigError, match=problem) as caught:
        parse(uri)
    assert "hunter2" not in f"{caught.value}{caught.value.hint}"


def test_a_bad_uri_leaves_no_home(tmp_path):
    assert typed(f"init --home {tmp_path}/home --custody {URI}&pin-value=1").exit_code == 2
    assert not list(tmp_path.iterdir())


def test_percent_encoding_and_order_do_not_make_another_device():
    one = parse("pkcs11:token=My%20HSM;serial=7?module-path=/a.so&pin-source=file:///run/pin")
    assert (one.selector["token"], one.secret_file) == ("My HSM", "/run/pin")
    assert one.name == parse("pkcs11:serial=%37;token=My HSM?module-path=/a.so").name
