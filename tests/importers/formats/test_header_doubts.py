import re
import shlex

import pytest

from tests.support.importers.spaces import write

PARTS = "pump,51,Graz\nfan,28,Wels\n"
ROOMS = "Ida Lang,Attic\nTom Fuchs,Cellar\nLea Moser,Annex\n"


@pytest.fixture
def is_named():
    return False


@pytest.mark.parametrize(
    "text",
    [
        f"boiler,34,Linz\n{PARTS}",
        f"boiler,-3.5,Linz\n{PARTS}",
        "1,Ann,34\n2,Max,51\n",
        "Ann,1987\nMax,1990\n",
        "Ann,1987,Linz\nMax,1990,Graz\nEva,unknown,Wels\nUdo,1952,Steyr\n",
        "Mozart,1756\nBach,1685\nHaydn,1732\nCage,1912\n",
        "boiler,34,Linz\nPump,51,Graz\nFan,28,Wels\n",
        "boiler,34,1987\nPump,51,1990\nFan,28,2001\n",
        "boiler,1875,34,Linz\npump,920,51,Graz\nfan,2400,28,Wels\n",
        "2026-05-17;Ann\n2026-05-18;Max\n",
        "Ann,,$5\nMax,cook,$7\n",
        "34\n51\n",
        "108,392.5\n19,46.2\n13,15.7\n",
        "17,250\n18,90\n",
        "boiler,3,12,Linz\npump,51,7,Graz\n",
        "Ann,08:00,16:00\nMax,09:00,17:00\n",
        "3,?,gas,88.6\n1,164,gas,94.5\n2,158,oil,99.8\n",
        f"Author,Ann Weller\n\nName,Room\n{ROOMS}",
        f"Exported by,Ann Weller\n\nperson,room\n{ROOMS}",
        f"Exported by,Ann Weller\nSite,Linz\n,\nName,Room\n{ROOMS}",
        "Report name,Staff\n\nPerson,Age\nIda,34\nTom,51\n",
    ],
)
def test_a_first_row_that_may_be_no_header_is_doubted(parsed, text):
    assert "--columns" in parsed("a.csv", text).doubt.hint


@pytest.mark.parametrize(
    "text",
    [
        f"part,stock,town\n{PARTS}",
        f"part,stock,town\n\n{PARTS}",
        f"Person,Room\n\n{ROOMS}",
        "name,role\n\nAnn,owner\nMax,cook\n",
        f'Person,"Its\nplace"\nAnn,Owner\n{ROOMS}',
        f"Person,Room\n{ROOMS}\nPerson,Room\n{ROOMS}",
        "size,10,20,50\nsmall,3,4,5\n",
        "dose,0.5,1.5\nlow,3,4\n",
        "land,2024,2023\nAustria,12,15\n",
        "land,2020-01-22,2020-01-23\nAustria,12,15\n",
        ",0\n0,1.5\n1,2.5\n",
        "team,1st,2nd\nLinz,3,4\n",
        "text,5\nGood,3\n",
        "name,2025\nAnn,1990\nMax,2001\n",
        "plant,2025\nLinz,1850\nGraz,2100\nWels,1610\n",
        "Plant,2025\nLinz,1850\nGraz,2100\nWels,1610\n",
        "plant,2025\nLinz,1990\nGraz,2010\n",
        "Plant,2025\nLinz,1990\nGraz,2010\nWels,2400\n",
        "Plant,City,2025\nNorth,Linz,1990\nSouth,Graz,2010\n",
        "dose,500,2000\nlow,3,4\n",
        "0,1\n3.5,2\n",
        "fund,25%,50%,75%\nAlpha,3%,5%,9%\n",
        "tier,€10,€20\nBasic,€1,€2\n",
        "stop,07:30,08:00,09:00\nMain,07:10,08:10,09:10\n",
        "region,2025,2024\nNorth,1850,1720\nSouth,2100,1990\n",
        "Term,Definition\n\nPart number,The code on the label\nBatch,A day's output\n",
        "Question,Answer\n\nCompany name,Acme\nFounded,1984\nStaff,12\n",
        "Task,Owner,Hours\n\nDesign,Ann,tbd\nBuild,Bob,12\n",
    ],
)
def test_an_ordinary_header_is_not(parsed, text):
    document = parsed("a.csv", text)
    assert (document.doubt, document.header.line) == (None, 1)


@pytest.mark.integration
@pytest.mark.parametrize(
    ("text", "counts"),
    [(f"Ann's boiler,34,Linz\n{PARTS}", [3, 2]), (f"By,Ann\n\nperson,room\n{ROOMS}", [3, 4])],
)
def test_a_new_source_is_refused_and_each_form_of_the_hint_works(space, text, counts):
    write("a.csv", text)
    said = " ".join(space.fail("import", "a.csv").split())
    assert space.texts() == []
    options = [shlex.split(form) for form in re.findall("`(--columns .*?)`", said)]
    assert [space.load("a.csv", None, "--dry-run", *x)["imported"] for x in options] == counts
    space.load("a.csv", None, *options[0])
    assert space.load("a.csv", None, "--sync")["known"] == 3


@pytest.mark.integration
def test_a_source_whose_next_file_lacks_the_header_is_refused(space):
    space.load("a.csv", f"part,stock,town\n{PARTS}")
    write("a.csv", f"boiler,34,Linz\n{PARTS}")
    assert "--columns" in space.fail("import", "a.csv", "--sync", "--yes")


@pytest.mark.integration
def test_two_known_names_make_a_header_of_links(space):
    write("a.csv", "person,relation,object\nAnn,runs,depot\nMax,owns,shop\n")
    assert "--columns 'subject,relation,object'" in " ".join(
        space.fail("kg", "import", "a.csv").split()
    )
    space.load_links("a.csv", None, "--columns", "subject,relation,object")
    assert space.objects() == ["depot", "shop"]
    write("b.csv", "Ann,type,cook\nMax,type,porter\n")
    assert space.load_links("b.csv")["written"] == 2


@pytest.mark.parametrize(
    ("text", "line"),
    [
        (f'"Full\nname",Room\n{ROOMS}', 1),
        (f'"Full\r\nname";Room\r\n{ROOMS.replace(",", ";")}', 1),
        (f'"Person\n",Room\n{ROOMS}', 1),
        (f'Person,"Its\nplace"\n{ROOMS.replace("\n", ",\n")}', 1),
        (f'Staff\n\n"Who\nit is",Room\n{ROOMS}', 3),
        (f'"Staff\nMarch"\nPerson,Room\n{ROOMS}', 3),
    ],
)
def test_a_header_may_have_a_line_break(parsed, text, line):
    document = parsed("a.csv", text)
    assert (document.doubt, document.header.line, len(document.items)) == (None, line, 3)
