"""Both kinds of import find the same header and cells."""

import csv
import io

import pytest

from hive.errors import ConfigError
from hive.importers.formats import delimited
from hive.importers.links import LinkFile
from hive.importers.model import Reading
from hive.wire.randomness import Stream

WORDS = (
    "Ann",
    "Lind, Bo",
    "go;rust",
    "a|b",
    "x\ty",
    '12"',
    '"Hi" she said',
    '"',
    "a\nb",
    "Zoë",
    "",
)


def cells(document):
    return [list(record.cells.values()) for record in document.records]


@pytest.mark.parametrize(
    ("text", "header", "rows"),
    [
        ("Teil;Preis;Rest\r\nA;12,50;\r\nB;3,20;x\r\nC;7,90;\r\n", 1, "A 12,50/B 3,20 x/C 7,90"),
        ("name,skills,remark\nAnn,py;sql,\nBo,go;c,x\n", 1, "Ann py;sql/Bo go;c x"),
        ("name,skills,remark\nAnn,py;sql\nBo,go;c\nCy\n", 1, "Ann py;sql/Bo go;c/Cy"),
        ("name\tcity\tremark\nLi, A\tLinz\t\nXu, B\tGraz\t\n", 1, "Li, A Linz/Xu, B Graz"),
        ("Bericht, 2024\nTeil;Preis\nA;12,50\nB;3,20\n", 2, "A 12,50/B 3,20"),
        ("Bericht, Mai\n\nTeil;Preis, EUR\nA;12,50\nB;3\n", 3, "A 12,50/B 3"),
        ("name,skills\n\nAnn,py;sql\nBo,go;c\n", 1, "Ann py;sql/Bo go;c"),
        ("Sales, by year\nland,2019,2020\nAT,1999,2\n", 2, "AT 1999 2"),
        ("Sales,March,\nland,city,sum\nAT,Linz,2\n", 2, "AT Linz 2"),
        ("Sales,,\n,,\nland,city,sum\nAT,Linz,2\n", 3, "AT Linz 2"),
        ("Stock, May\npart,count\nA,3\nB,4\n", 2, "A 3/B 4"),
        ("Stock, May\n\npart,count\nA,3\nB,4\n", 3, "A 3/B 4"),
        ("Stock, Linz, Graz\nBy Ann, 3 May\npart,count\nA,3\nB,4\n", 3, "A 3/B 4"),
        ("Stock, May\npart;price, net;site\nA;3,5;L\nB;4;G\n", 2, "A 3,5 L/B 4 G"),
        ("part, count\nA,3\nB,4\nC,5\n", 1, "A 3/B 4/C 5"),
        ("part, site\nA,Linz\nB,Graz\nC,Wels\n", 1, "A Linz/B Graz/C Wels"),
        ("part,count\nA,none\nB,4\nC,5\n", 1, "A none/B 4/C 5"),
        ("Staff list,,\nName,City,Role\nAnn,Linz,\nBo,Graz,cook\n", 2, "Ann Linz/Bo Graz cook"),
        ("Staff list\nWho,Where\nAnn,Linz\nBo,Graz\n", 2, "Ann Linz/Bo Graz"),
        ("Staff, May\nName,City\nAnn,Linz\nBo,Graz\n", 2, "Ann Linz/Bo Graz"),
        ("Staff, May\nwho,where\nAnn,Linz\n", 2, "Ann Linz"),
        ("Staff, May\n\nWho,Where\nAnn,Linz\n", 3, "Ann Linz"),
        ("Staff, May\nName;City, land\nLi, A;Linz\nXu, B;Graz\n", 2, "Li, A Linz/Xu, B Graz"),
        ("Staff,,May\nName,City,Role\nAnn,Linz,cook\n", 2, "Ann Linz cook"),
        ("Staff,May,\nName,City,Role\nAnn,Linz,\nBo,Graz,\n", 2, "Ann Linz/Bo Graz"),
        ("Staff\nName, City\nAnn, Linz\nBo, Graz\n", 2, "Ann Linz/Bo Graz"),
        ("Stock, May\nBy Ann, 3 May\nPart,Left,Site\nA,3,Linz\n", 3, "A 3 Linz"),
        ("Scores\nPlayer,1,2,3\nAnn,4,2,6\n", 2, "Ann 4 2 6"),
        (",Mon,Tue\nAnn,early,late\nBo,off,off\n", 1, "Ann early late/Bo off off"),
        ("Name,City,\nAnn,Linz,cook\nBo,Graz,porter\n", 1, "Ann Linz cook/Bo Graz porter"),
        ("Who,Where,\nAnn,Linz,cook\nBo,Graz,cook\n", 1, "Ann Linz cook/Bo Graz cook"),
        ("name\nWeller, Ann\nLind, Bo\n", 1, "Weller, Ann/Lind, Bo"),
        ("Note\nOil it\nHello, you\nBye, now\n", 1, "Oil it/Hello, you/Bye, now"),
        (
            "Einkauf\nMilch, Ei\nTee, Brot, Salz\nReis, Öl\n",
            1,
            "Milch, Ei/Tee, Brot, Salz/Reis, Öl",
        ),
        ("Staff\n\nName\nAnn\nBo\n", 3, "Ann/Bo"),
        ("Country,\nChad,65.8\nMali,51.7\n", 1, "Chad 65.8/Mali 51.7"),
        ("Why?,,How?\nResponse,Other,Response\nA,,3\n", 1, "Response Other Response/A 3"),
        ("Name:,Ann\nMonth:,May\n\nDay,Hours\nMon,8\nTue,7\n", 4, "Mon 8/Tue 7"),
        ("Pupil,Grade\nAnn,absent\nBo,2\nCy,1\nDi,3\n", 1, "Ann absent/Bo 2/Cy 1/Di 3"),
        ("sep=;\na;b\n1,5;2\n", 2, "1,5 2"),
        ("name,city,\nAnn,Linz,12.5\nBo,Graz,3.0\n", 1, "Ann Linz 12.5/Bo Graz 3.0"),
        ("name,city\nAnn,Linz,\nBo,Graz,\n", 1, "Ann Linz/Bo Graz"),
        ("note\nOil it\nHello, you\nVent it\n", 1, "Oil it/Hello, you/Vent it"),
        ("text\nHello, you\nBye, now\n", 1, "Hello, you/Bye, now"),
        ("Preis\n12,50\n3,20\n", 1, "12,50/3,20"),
        ('a\tb\tc\nP\t12"\tl\nB\t"\ts\nN\t3"\tx\n', 1, 'P 12" l/B " s/N 3" x'),
        ('a\tb\nP\t"\nB\t"\n', 1, 'P "/B "'),
        ('a\tb\nAnn\t"Loud" she said\nBo\t"fine"\n', 1, 'Ann "Loud" she said/Bo "fine"'),
        ('a\tb\nAnn\t"one\ntwo"\nBo\t"6"""\n', 1, 'Ann one\ntwo/Bo 6"'),
    ],
)
def test_the_header_and_the_rows(parsed, text, header, rows):
    document = parsed("a.csv", text)
    assert (document.header.line, "/".join(map(" ".join, cells(document)))) == (header, rows)


@pytest.mark.parametrize(
    ("text", "message", "option", "reading", "rows"),
    [
        (
            "a;b, EUR\nP;1,5",
            "a.csv:1: the delim",
            "--delimiter",
            {"delimiter": ";"},
            [["P", "1,5"]],
        ),
        ('a\tb\nP\t"x\nQ\ty"', "a.csv:2: quot", "--quotes", {"quotes": True}, [["P", "x\nQ\ty"]]),
        ('a,b\nP,"x" y', "a.csv:2: invalid", "--no-quotes", {"quotes": False}, [["P", '"x" y']]),
        (
            "a,b\nP,x,1.5\nQ,y,2.5\nR,z",
            "a.csv:2: more",
            "--skip-invalid",
            {"skips_invalid": True},
            [["R", "z"]],
        ),
    ],
)
def test_a_refusal_names_the_row_and_an_option_that_works(
    parsed, text, message, option, reading, rows
):
    with pytest.raises(ConfigError, match=message) as refused:
        parsed("a.csv", text)
    assert option in refused.value.hint
    assert cells(parsed("a.csv", text, **reading)) == rows


@pytest.mark.parametrize(
    ("text", "upper", "missing", "lower"),
    [
        ("Staff, May\nWho,Where\nAnn,Linz\n", "Staff,May", "", "Who,Where"),
        ("Staff,May\nName,City\nAnn,Linz\n", "Staff,May", "", "Name,City"),
        ("Player name,\nAnn,no\nBo,yes\n", "Player name", ",Active", "Ann,no"),
        ("Guest\nWeller, Ann\nLind, Bo\n", "Guest", "", "Weller,Ann"),
        ("Who,Where\nAnn,Linz,cook\nBo,Graz,porter\n", "Who,Where", ",Job", "Ann,Linz,cook"),
        ("Who;Job, now;\nAnn;cook;x\nBo;porter;y\n", "Who,Job,now", "", "Ann,cook,x"),
    ],
)
def test_a_doubtful_header_is_refused_and_both_hints_work(parsed, text, upper, missing, lower):
    with pytest.raises(ConfigError, match=r"a.csv:\d: the header may be line 1 or") as refused:
        parsed("a.csv", text)
    for line, names, rest in ((1, upper, missing), (2, lower, "")):
        assert f"--columns '{names}'" in refused.value.hint
        document = parsed("a.csv", text, columns=tuple(f"{names}{rest}".split(",")))
        assert (document.header.line, len(document.records)) == (line, 3 - line)


def test_columns_supply_a_missing_header(parsed):
    document = parsed("a.csv", "Ann;Linz;12,5\nBo;Graz;3,0\n", columns=("name", "city", "hours"))
    assert document.items[0].text == "name: Ann\ncity: Linz\nhours: 12,5"
    assert (len(document.items), document.header.line) == (2, 0)
    reading = Reading(columns=("object", "subject", "relation"))
    assert [x[:3] for x in LinkFile("f", b"a;b;r", reading=reading)] == [("b", "r", "a")]


def test_links_have_the_same_ties_and_quoting():
    with pytest.raises(ConfigError, match="equally well"):
        LinkFile("f", b"source;target;,from,to\na;b;,c,d").check()
    table = b'subject\trelation\tobject\tnote\na\tr\tb\t"one\ntwo"\n'
    assert [fact[:3] for fact in LinkFile("f", table)] == [("a", "r", "b")]


def test_a_row_has_a_limit_of_columns(parsed, monkeypatch):
    monkeypatch.setattr(delimited, "COLUMN_COUNT_MAX", 5)
    with pytest.raises(ConfigError, match=r"a.csv:2 has more than 5 columns"):
        parsed("a.csv", "a,b\n1,2,,,,,", skips_invalid=True)
    with pytest.raises(ConfigError, match=r"a.csv:2 has more than 5 columns"):
        parsed("a.csv", 'a,b\n1,2,3,"\n",5,6,7')


def random_table(chance, delimiter, point, quoting):
    def cell(is_number):
        if is_number:
            return f"{chance.below(999)}{point}{1 + chance.below(9)}" if chance.below(5) else ""
        word = WORDS[chance.below(len(WORDS))]
        return word if quoting is not None or not {"\t", "\n"} & set(word) else "plain"

    kinds = [chance.below(2) for _ in range(1 + chance.below(4))]
    header = ["name", *(f"c{at}{', net' * (chance.below(6) == 0)}" for at in range(len(kinds)))]
    rows = [[f"row {at}", *map(cell, kinds)] for at in range(1 + chance.below(6))]
    end = ("\n", "\r\n")[chance.below(2)]
    if quoting is None:
        return header, rows, "".join(delimiter.join(row) + end for row in (header, *rows))
    file = io.StringIO()
    csv.writer(file, delimiter=delimiter, quoting=quoting, lineterminator=end).writerows(
        [header, *rows]
    )
    return header, rows, file.getvalue()


@pytest.mark.parametrize("point", ".,")
@pytest.mark.parametrize(
    ("delimiter", "quoting"),
    [
        *((x, quoting) for x in ",;\t|" for quoting in (csv.QUOTE_MINIMAL, csv.QUOTE_ALL)),
        ("\t", None),
    ],
)
def test_a_random_table_gives_its_cells_or_a_refusal(parsed, delimiter, quoting, point):
    chance = Stream(f"{delimiter}{quoting}{point}".encode(), "tables")
    refusals = []
    for _ in range(40):
        header, rows, text = random_table(chance, delimiter, point, quoting)
        try:
            document = parsed("a.csv", text)
        except ConfigError as error:
            refusals.append(error.hint)
            document = parsed("a.csv", text, delimiter=delimiter, quotes=quoting is not None)
        assert document.header.columns == header, text
        assert cells(document) == [list(filter(None, row)) for row in rows], text
    assert all("--delimiter" in hint or "--quotes" in hint for hint in refusals)
    assert len(refusals) <= 8
