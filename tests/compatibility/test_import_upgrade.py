"""After the upgrade from 0.14, a sync of an unchanged source loses and reveals nothing."""

import pytest

from tests.compatibility.release import RELEASE_0_14

pytestmark = [
    pytest.mark.slow,
    pytest.mark.parametrize("release", [RELEASE_0_14], indirect=True),
]


def by_text(site, part):
    (memory,) = (memory for memory in site.memories() if part in memory["text"])
    return memory


def test_a_sync_corrects_values_and_keeps_edits_erasures_and_headers(site):
    site.run("init")
    body = "Run this:\n\n```\nmake all\n```\n\nAsk Ida about exports.\n\nAnn Weller has asthma."
    site.write("notes/old.md", "---", "release: 1.1", "tags: null", "---", body)
    site.write("notes/new.md", "---", "release: 1.10", "---", "Do this:\n\n- find synonyms")
    rows = "20260517103000,Pump leaks", "202605171030,Fan rattles", "2026-05-17+02:00,Hose torn"
    site.write("notes/log.csv", "date,text", *rows)
    site.write("notes/parts.csv", "boiler,34,Linz", "pump,51,Graz", "fan,28,Wels")
    site.run("import notes")
    assert by_text(site, "Ida")["tags"] == ["null"]
    site.run(f"update {site.id_of('make all')} 'Run make check.'")
    site.run(f"update {site.id_of('Fan rattles')} 'Fan was replaced'")
    site.run(f"forget {site.id_of('asthma')} {site.id_of('Hose')}")
    before = site.texts()

    site.install()
    done = site.run("import notes --sync")
    assert (done["removed"], done["changed_in_hive"], done["forgotten"]) == (0, 2, 2)
    assert site.texts() == before
    assert by_text(site, "synonyms")["metadata"] == {"release": "1.10"}
    assert by_text(site, "Ida")["tags"] == []
    assert by_text(site, "Pump leaks")["created_at_ms"] == 1_779_013_800_000
    assert site.run("import notes --sync")["imported"] == 0


def test_a_sync_corrects_a_header_and_links_and_keeps_what_was_changed_in_hive(site):
    site.run("init")
    people = "Ida Lang,Attic", "Tom Fuchs,Cellar", "Lea Moser,Annex", "Udo Kern,Yard"
    site.write("rooms.csv", '"Who\nit is",Where', *people)
    links = (f"{name},runs,depot,202605171030" for name in ("Ann", "Max", "Eva"))
    site.write("links.csv", "subject,relation,object,valid_from", *links)
    site.run("import rooms.csv")
    site.run("kg import links.csv")
    assert "Ida Lang: Udo Kern\nAttic: Yard" in site.texts()
    site.run(f"update {site.id_of('Tom')} 'Tom has left'")
    site.run(f"forget {site.id_of('Lea')}")
    (of_ann,) = site.run("kg query Ann")["links"]
    site.run(f"kg invalidate {of_ann['id']}")
    (of_eva,) = site.run("kg query Eva")["links"]
    site.run(f"dispute {of_eva['id']} --because 'She only visits'")

    site.install()
    site.run("import rooms.csv --sync")
    rows = [f"Who\nit is: {row}" for row in ("Ida Lang\nWhere: Attic", "Udo Kern\nWhere: Yard")]
    assert site.texts() == ["Tom has left", *rows]
    assert [site.run("kg import links.csv --sync")["written"] for _ in range(2)] == [1, 0]
    links = site.run("kg query depot --direction in")["links"]
    eva, corrected = sorted(links, key=lambda link: link["subject"])
    assert (corrected["subject"], corrected["valid_from"][:16]) == ("Max", "2026-05-17T10:30")
    assert (eva["id"], eva["disputed_by"][0]["reason"]) == (of_eva["id"], "She only visits")


def test_a_sync_gives_each_of_two_sources_its_own_memory(site):
    site.run("init")
    for town in ("linz", "graz"):
        site.write(f"{town}/site.md", "Wear a helmet.\n", "Sign the book.\n", "Gate 4 is open.\n")
        site.write(f"{town}/town.md", f"This is {town}.")
        site.run(f"import {town}")
    site.run(f"update {site.id_of('book')} 'Show your badge.'")
    site.run(f"kg invalidate {site.id_of('Gate')} --valid-until 2020-01-01")
    assert site.texts().count("Wear a helmet.") == 1

    site.install()
    done = [site.run(f"import {town} --sync") for town in ("graz", "linz", "graz")]
    assert [(x["imported"], x["changed_in_hive"]) for x in done] == [(3, 0), (0, 2), (0, 2)]
    assert "Sign the book." not in site.texts()
    assert site.texts().count("Show your badge.") == 2
    ends = [x.get("invalidated_from_ms") for x in site.memories() if "Gate" in x["text"]]
    assert ends == [1_577_836_800_000] * 2
    site.run(f"forget --source {site.folder / 'graz'} --yes")
    assert {"Wear a helmet.", "Show your badge.", "This is linz."} <= set(site.texts())


def test_default_imports_stay_private_and_shared_ones_stay_shared(site):
    site.create("ann", "init")
    for name in ("shop", "blog", "wiki"):
        site.repository(name)
        site.write(f"{name}/a.md", f"About the {name}.")
    site.run("import shop")
    site.run("import blog")
    site.run("mcp share -n commons/blog --yes", cwd="blog")
    site.run(f"import wiki -n {site.run('mcp share', cwd='wiki')['namespace']}")

    site.install()
    site.write("wiki/b.md", "A private page.")
    site.run("import wiki/b.md")
    site.run("mcp share --undo --yes", cwd="blog")
    for name in ("shop", "blog", "wiki"):
        site.run(f"mcp share -n commons/{name}-2 --yes", cwd=name)
    assert site.run("import shop --sync -n commons/shop-2")["imported"] == 0
    shared = [site.texts(prefix=f"commons/{name}-2") for name in ("shop", "blog", "wiki")]
    assert shared == [[], ["About the blog."], ["About the wiki."]]
    site.run("import shop -n commons/shop-2")
    assert site.texts(prefix="commons/shop-2") == ["About the shop."]
