import pytest

from hive.errors import ConfigError
from hive.graph.model import Fact, checked_fact, format_time
from hive.importers import links
from hive.importers.links import LinkFile
from hive.importers.model import Reading

SKIPPING = Reading(skips_invalid=True)
HEADER = "subject,relation,object,valid_from,valid_until\n"
OBJECT = '{"subject": "Zoë", "relation": "runs", "object": 1.10, "valid_from": 2020}'


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize(
    "text",
    [
        HEADER + "Zoë,runs,1.10,2020-01-01,\n,,,,\n\n",
        'Export\r\n\r\nObject; Subject; Predicate; Valid From\r\n1.10; "Zoe\u0308"; runs; 2020-01',
        HEADER.replace(",", "\t") + '"Zoë"\truns\t1.10\t2020-01-01 02:00+02:00\tNULL\n',
        HEADER + "Zoë\xa0,runs,1.10,1 Jan 2020",
        HEADER + "# from the register\nZoë,runs,1.10,2020.0,Present",
        HEADER + "Zoë,runs,1.10,2020-01-01 00:00:00 UTC,infinity",
        f"```json\n{OBJECT}\n```\n",
        f"\n{OBJECT}\r\n",
        f"[\n{OBJECT}\n]",
        f'{{"links": [{OBJECT}], "cursor": null}}',
    ],
)
def test_ordinary_variations_give_the_same_link(text, encoding):
    found = list(LinkFile("links", text.encode(encoding)))
    assert found == [Fact("Zoë", "runs", "1.10", 1_577_836_800_000)]


def test_a_boolean_object_is_text():
    file = LinkFile("f", b'{"subject": "a", "relation": "active", "object": true}')
    assert list(file) == [Fact("a", "active", "true")]


def test_a_quote_in_tsv_is_text_and_unknown_columns_are_reported():
    file = LinkFile("f", b'subject\trelation\tobject\tnote\n"Al" B\tr\t"c\tx\nd\tr\t12"\n')
    assert list(file) == [Fact('"Al" B', "r", '"c'), Fact("d", "r", '12"')]
    assert file.ignored_fields == {"note"}


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("Not Found\n", "line 1: no header"),
        (HEADER + "a,r,b\na,r,b,2021,2020", "line 3: valid_until"),
        (HEADER + "a,r,b,01/02/2024", "line 2: valid_from"),
        (HEADER + "a,r,b,45000", "line 2: valid_from"),
        (HEADER + "a,r,b,,,c", "line 2: more than 5"),
        (HEADER + "a,,b", "line 2: relation"),
        (HEADER + 'a,r,"b\nc,r,d', "links:2: invalid CSV"),
        (HEADER + "\xe9,r,b", ":2 is not UTF-8"),
        ('\n{"subject": "a", "relation": "r"}', "line 2: object"),
        ('{"subject": "\\ud800", "relation": "r", "object": "b"}', "line 1: subject"),
        ('[{"subject": []}]', "link 1: subject"),
        pytest.param("[" * 100_000, "line 1: invalid JSON", id="nested"),
    ],
)
def test_a_fault_is_named_with_its_line(text, message):
    with pytest.raises(ConfigError, match=message):
        LinkFile("links", text.encode("latin-1")).check()


@pytest.mark.parametrize(
    ("date", "start", "end"),
    [
        ("1998-##-##", "1998-01-01", "1999-01-01"),
        ("1998-12-##", "1998-12-01", "1999-01-01"),
        ("19##-##-##", "1900-01-01", "2000-01-01"),
        ("360", "0360-01-01", "0361-01-01"),
        ("+1998-02-28T00:00:00Z", "1998-02-28", "1998-03-01"),
        ("+1998-00-00T00:00:00Z", "1998-01-01", "1999-01-01"),
        ("14/03/2021", "2021-03-14", "2021-03-15"),
        ("9999", "9999-01-01", None),
    ],
)
def test_an_inclusive_end_covers_the_period_that_it_names(date, start, end):
    content = f"{HEADER}a,r,b,{date},{date}".encode()
    assert list(LinkFile("f", content, inclusive_end=True)) == [
        checked_fact("a", "r", "b", start, end)
    ]
    with pytest.raises(ConfigError) as refused:
        LinkFile("f", content).check()
    assert "--inclusive-end" in refused.value.hint


def test_invalid_links_are_counted_and_the_rest_are_read(monkeypatch):
    rows = "a,r,b,soon\nc,r,d,01/02/2024\ne,r,f,,,x\ng,r,h,13/02/2024\n"
    file = LinkFile("f", (HEADER + rows).encode(), reading=SKIPPING)
    assert [format_time(fact.valid_from_ms)[:10] for fact in file] == ["2024-02-01", "2024-02-13"]
    assert [str(fault)[:9] for fault in file.faults] == ["f, line 2", "f, line 4"]
    with pytest.raises(ConfigError, match="line 2"):
        LinkFile("f", (HEADER + "a,r,b,soon").encode(), reading=SKIPPING).check()
    monkeypatch.setattr(links, "FAULT_RUN_MAX", 2)
    with pytest.raises(ConfigError, match="link 4"):
        LinkFile("f", f"[{OBJECT},[],[],[],{OBJECT}]".encode(), reading=SKIPPING).check()
