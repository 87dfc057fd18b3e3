"""The commands that renew records by hand."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.cli.shell import done, typed

# Through the command line.


@pytest.fixture
def home(folder: Path) -> Path:
    done("found card --org acme -n acme --dir acme-founder -o acme.card")
    done("found propose --name world --threshold 1 acme.card -o proposal")
    done("found sign proposal --dir acme-founder -o acme.sig")
    done("found combine proposal acme.sig -o federation.root")
    place = "--name acme-1 --region eu-west --listen 127.0.0.1:7441"
    done(f"init --home acme-1 {place} --founder acme-founder --federation federation.root")
    return Path("acme-1")


def test_renewals_reach_a_node_directly_and_as_files(home: Path) -> None:
    assert "renewed until" in done("org renew --dir acme-founder --home acme-1").stdout
    in_file = "org renew --dir acme-founder --federation federation.root -o renewed.root"
    done(in_file)
    assert "unchanged" in done(in_file).stderr
    assert "1 of 3 records were new" in done("org admit renewed.root --home acme-1").stdout
    assert "0 of 3 records were new" in done("org admit renewed.root --home acme-1").stdout
    done("org propose --renew acme --federation renewed.root -o renewal")
    done("org sign renewal --dir acme-founder -o renewal.sig")
    done("org combine renewal renewal.sig --federation renewed.root -o next.root")
    assert "2 of 3 records were new" in done("org admit next.root --home acme-1").stdout
    succeeded = done("found succeed --dir acme-founder --federation next.root -o acme.next")
    assert "earlier backups lack" in succeeded.stderr
    done("found renew acme.next --federation next.root -o successor")
    done("org sign successor --dir acme-founder -o successor.sig")
    done("org combine successor successor.sig --federation next.root -o last.root")
    assert "1 of 4 records were new" in done("org admit last.root --home acme-1").stdout
    done("doctor --home acme-1")


def test_two_of_three_keepers_sign_for_their_organisation(folder: Path) -> None:
    for name in ("ann", "bob"):
        done(f"found card --org acme -n acme --dir {name} -o {name}.card")
    card = "found card --org acme -n acme --dir cyd -o acme.card --keys-needed 2"
    assert typed(card).exit_code == 2
    done(f"{card} --keeper ann.card --keeper bob.card")
    done("found propose --name world --threshold 1 acme.card -o proposal")
    for name in ("ann", "bob", "cyd"):
        done(f"found sign proposal --dir {name} -o {name}.sig")
    alone = typed("found combine proposal cyd.sig -o alone.root")
    assert (alone.exit_code, "1 of 2 required signatures" in alone.stderr) == (1, True)
    done("found combine proposal ann.sig cyd.sig -o federation.root")
    place = "--name acme-1 --region eu-west --listen 127.0.0.1:7441"
    done(f"init --home acme-1 {place} --founder cyd --federation federation.root")
    by_one = typed("org renew --dir cyd --federation federation.root -o one.root")
    assert (by_one.exit_code, "--issuers-only" in by_one.stderr) == (3, True)
    done("org propose --renew acme --issuers-only --federation federation.root -o renewal")
    for name in ("ann", "bob"):
        done(f"org sign renewal --dir {name} -o {name}.renewal")
    short = typed("org combine renewal bob.renewal --federation federation.root -o no.root")
    assert (short.exit_code, "1 of 2 required signatures from the org" in short.stderr) == (1, True)
    both = "ann.renewal bob.renewal"
    done(f"org combine renewal {both} --federation federation.root -o renewed.root")
    assert "1 of 3 records were new" in done("org admit renewed.root --home acme-1").stdout
    assert done("remember otters --home acme-1").exit_code == 0


def test_flags_that_do_not_go_together_are_refused(folder: Path) -> None:
    Path("f").write_text("")
    for line in ("org renew --dir d --federation f", "org propose --federation f -o p"):
        assert typed(line).exit_code == 2
