"""The dashboard in headless Chromium, on a federation of three real nodes.

Set DASHBOARD_SCREENSHOTS to a folder to keep a picture of each view.
"""

import os
import re
import shutil
from pathlib import Path

import pytest
from playwright.sync_api import expect, sync_playwright

from hive.testbed.federation import Federation
from hive.testbed.loopback import free_addresses
from tests.server.dashboard.dashboard_data import GRANT, LINKS, MARKUP, PLANT, populate
from tests.support.cli.shell import Laptop

CHROMIUM = shutil.which("chromium") or shutil.which("chromium-browser")
FLAGS = [
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
]
CYTOSCAPE = "document.querySelector('.canvas')._cyreg.cy"
PATIENCE_MS = 180_000

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not CHROMIUM, reason="chromium is not on PATH")]


@pytest.fixture(scope="module")
def federation(tmp_path_factory):
    federation = Federation(tmp_path_factory.mktemp("dashboard"))
    federation.found()
    try:
        federation.start(federation.enrol_first_nodes())
        yield federation
    finally:
        federation.stop()


@pytest.fixture(scope="module")
def decision(federation):
    return populate(federation)


@pytest.fixture(scope="module")
def browser():
    expect.set_options(timeout=PATIENCE_MS)
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=CHROMIUM, args=FLAGS)


@pytest.fixture
def tab(browser):
    """Fails the test on a script error, a CSP violation, a dialog or a request to another host."""
    problems, urls = [], []
    with browser.new_context(viewport={"width": 1280, "height": 800}) as context:
        context.set_default_timeout(PATIENCE_MS)
        tab = context.new_page()
        tab.on("pageerror", lambda error: problems.append(str(error)))
        tab.on("console", lambda message: problems.append(message.text))
        tab.on("dialog", lambda dialog: (problems.append("dialog"), dialog.dismiss()))
        tab.on("request", lambda request: urls.append(request.url))
        yield tab
    assert [each for each in problems if not each.startswith("Failed to load resource")] == []
    assert [url for url in urls if not url.startswith("http://127.0.0.1:")] == []


@pytest.fixture
def page(tab, federation, decision):
    tab.goto(federation["acme-1"].call("dashboard_open")["launch_url"])
    expect(tab.locator("#node")).to_contain_text("acme-1")
    return tab


def visit(page, route):
    page.goto(f"{page.url.partition('#')[0]}#/{route}")


def row(page, text):
    return page.locator("tbody tr", has_text=text)


def screenshot(page, name):
    if folder := os.environ.get("DASHBOARD_SCREENSHOTS"):
        page.wait_for_timeout(500)  # the canvas sharpens its labels over several frames
        page.screenshot(path=Path(folder, f"{name}.png"))


def test_search_shows_provenance_and_pages(page):
    page.get_by_label("Question or keywords").fill("which seal hardens?")
    page.keyboard.press("Enter")
    hit = page.locator("article").first
    expect(hit).to_contain_text("batch 2291")
    hit.get_by_text("Provenance").click()
    expect(hit.get_by_text("bell-1 in us-east")).to_be_visible()
    expect(hit).to_contain_text("other organisation")
    screenshot(page, "search")
    visit(page, "search?prefix=acme/eu")
    page.get_by_text("Show older").click()
    expect(page.locator("article")).to_have_count(51)


def test_the_slider_shows_what_the_node_knew(page, federation):
    visit(page, f"graph?prefix={PLANT}")
    count, slider = len(LINKS), page.get_by_role("slider")
    for key, links in (("End", count - 1), ("Home", 0), ("ArrowRight", 1)):
        expect(page.locator("output")).to_contain_text("digest")
        slider.press(key)
        expect(page.locator("tbody tr")).to_have_count(links)
        assert page.evaluate(f"{CYTOSCAPE}.edges().length") == links
    slider.fill(str(count))  # the last stop before the invalidation
    expect(page.locator("tbody tr")).to_have_count(count)
    page.reload()
    as_of = page.get_by_label("Known as of").input_value()
    digest = federation["bell-1"].call("kg_links", prefix=PLANT, as_of=as_of)["digest"]
    expect(page.locator("output")).to_contain_text(f"{count} links · digest {digest[:12]}")
    expect(slider).to_have_value(str(count))

    middle = page.evaluate(f"{CYTOSCAPE}.edges('[label=\"covers\"]').renderedMidpoint()")
    page.locator(".canvas").click(position=middle)
    expect(page.locator("aside")).to_contain_text("Recall 14 covers Batch 2291")
    expect(page.locator("aside")).to_contain_text("bell-1 in us-east")
    screenshot(page, "graph")


def test_a_large_graph_is_marked_as_cut_short_and_bad_input_is_explained(page):
    visit(page, "graph?entity=hub")
    expect(page.locator(".notice")).to_contain_text("nearest 200 links")
    screenshot(page, "hub")
    page.get_by_label("Known as of").fill("last Tuesday")
    page.keyboard.press("Enter")
    expect(page.get_by_role("alert")).to_contain_text("ISO 8601")
    expect(page.get_by_label("Entity")).to_have_value("hub")


def test_lineage_goes_both_ways_without_forgotten_text(page, decision):
    visit(page, f"lineage?id={decision[:12]}")
    expect(row(page, "2 steps before")).to_have_count(2)
    expect(row(page, "Forty replacements")).to_contain_text("1 step after")
    expect(row(page, "(forgotten)")).to_have_count(1)
    screenshot(page, "lineage")
    page.get_by_role("button", name="(forgotten)").click()
    expect(page.locator("aside")).to_contain_text("forgotten")
    assert "gate code" not in page.content()


def test_disputes_and_retractions_show_in_watch_search_and_lineage(page, federation):
    acme, bell, corp = federation.writers

    def write(member, operation, **arguments):
        id = member.call(operation, **arguments)["id"]
        federation.wait(lambda each: each.held(id), federation.members, "to replicate", 60)
        return id

    visit(page, "watch?q=valve nine")
    expect(page.locator("main")).to_contain_text("Nothing relevant has arrived")
    shared = {"namespace": "commons/valves"}
    finding = write(acme, "remember", text="Valve nine holds.", **shared)
    write(bell, "confirm", id=finding)
    write(corp, "dispute", id=finding, because=MARKUP)
    decision = write(bell, "remember", text="Run the night shift.", parents=[finding], **shared)
    write(acme, "kg_invalidate", id=finding, reason="faulty gauge")
    events = ["retraction", "dispute", "confirmation", "memory"]
    expect(page.locator("tbody .badge")).to_have_text(events)
    expect(row(page, "dispute")).to_contain_text(MARKUP)
    screenshot(page, "watch")

    for member in (acme, corp):
        write(member, "remember", text="The night shift starts at ten.", **shared)
    feeds = write(corp, "link", subject="Valve Nine", relation="feeds", object="Boiler", **shared)
    write(corp, "dispute", id=feeds, because="The pipe was removed")
    write(bell, "link", subject="valve nine", relation="made_by", object="Foundry", **shared)
    visit(page, "search?prefix=commons/valves&q=valve nine, night shift")
    marks = page.locator("article", has=page.locator(".text", has_text="holds")).locator(".marks")
    expect(marks.locator(".badge")).to_have_text(["invalidated", "disputed", "confirmed", "cited"])
    expect(marks).to_contain_text(f"of corp: {MARKUP}")
    expect(page.locator("main")).to_contain_text("which was invalidated: faulty gauge")
    expect(page.locator("main")).to_contain_text("1 copy, 2 organisations")
    expect(row(page, "feeds")).to_contain_text("Boiler")
    expect(row(page, "feeds")).to_contain_text("The pipe was removed")
    expect(page.locator("main img, main script")).to_have_count(0)
    screenshot(page, "evidence")
    visit(page, "search?prefix=commons/valves&q=Who painted the shift of Venus in May 2023?")
    expect(page.locator("main")).to_contain_text("2023-05-01")

    visit(page, f"lineage?id={decision}")
    expect(row(page, "Valve nine holds")).to_contain_text("invalidated: faulty gauge")
    screenshot(page, "retracted")
    visit(page, f"lineage?author={acme.call('get', id=finding)['author']}")
    expect(row(page, "Run the night shift")).to_contain_text("1 step after")
    visit(page, "graph?entity=Valve Nine")
    expect(row(page, "feeds")).to_contain_text("The pipe was removed")
    page.get_by_role("link", name="Include them").click()
    expect(row(page, "made_by")).to_contain_text("via spelling")


def test_markup_stays_text(page):
    """Threat (malicious author): Script injection into the dashboard.
    Defence: Content Security Policy; no HTML strings.
    """

    def check(selector):
        expect(page.locator(selector).first).to_contain_text(MARKUP)
        expect(page.locator("main img, main script")).to_have_count(0)

    visit(page, "search?prefix=acme/markup")
    check("article .text")
    page.locator("article").get_by_text("Lineage").click()
    check("aside")
    visit(page, "graph?prefix=acme/markup")
    page.get_by_role("link", name='"] #&').click()
    expect(page.get_by_label("Entity")).to_have_value('"] #&')
    page.get_by_role("button", name=MARKUP).click()
    check("aside")
    for namespace in ("commons/eu", "acme/reviewed"):  # a vote's comment, and a pending write
        visit(page, "governance")
        row(page, namespace).get_by_role("link").click()
        check("main")


def test_namespaces_and_refusals(page):
    visit(page, "namespaces")
    cells = ["acme/eu", "51", "51", "acme", "eu-*", "unlimited", "acme/eu"]
    expect(row(page, "acme/eu").locator("td")).to_have_text(cells)
    expect(row(page, PLANT)).to_contain_text("acme, bell, corp")
    screenshot(page, "namespaces")
    visit(page, "refusals")
    expect(row(page, "Namespace and capability")).to_contain_text("× 1")
    expect(page.locator("tbody tr")).to_have_count(14)
    screenshot(page, "refusals")


def test_policies_approvals_and_voters(page):
    visit(page, "governance")
    expect(row(page, "acme/healthcare")).to_contain_text("hipaa_compliant=true")
    expect(row(page, "commons/eu")).to_contain_text("2 of 3")
    expect(row(page, "corp-1")).to_contain_text(re.compile("voter|leader"))
    screenshot(page, "governance")
    row(page, "commons/eu").get_by_role("link").click()
    expect(page.locator("pre").first).to_contain_text('+regions = ["eu-*"]')
    screenshot(page, "approval")


def test_an_approver_sees_what_a_forget_would_erase_and_that_read_is_logged(page):
    visit(page, "governance")
    row(page, "acme/records").get_by_role("link").click()
    expect(page.locator("section", has_text="would erase")).to_contain_text(MARKUP)
    expect(page.locator("main img, main script")).to_have_count(0)
    screenshot(page, "forget")
    visit(page, "reads?prefix=acme/records")
    row(page, "policy_action").get_by_role("link").click()
    expect(page.get_by_label("Or one memory's id")).not_to_be_empty()
    expect(row(page, "policy_action")).to_contain_text("operator of acme through acme-1")
    screenshot(page, "reads")


def test_health_names_causes_expiries_and_lag(page):
    visit(page, "health")
    expect(row(page, "not_covered")).to_contain_text("once since this process started")
    expect(row(page, MARKUP)).to_contain_text(re.compile("3 days.*hive token create"))
    expect(row(page, re.compile("^organisation"))).to_have_count(3)
    expect(row(page, PLANT)).to_contain_text("3 of 3")
    expect(page.locator(".notice")).to_contain_text("no other known node holds their namespace")
    expect(page.locator("main img, main script")).to_have_count(0)
    screenshot(page, "health")


def test_agents_are_paged_and_filtered(page, federation):
    items = [{"name": f"sensor-{n:03}", "capabilities": [GRANT]} for n in range(101)]
    federation["acme-1"].call("agent_issue_many", items=items)
    visit(page, "agents?name=sensor")
    page.get_by_text("Next page").click()
    expect(page.locator("tbody tr")).to_have_text([re.compile(f"sensor-100valid{PLANT}.*never")])
    page.get_by_label("Name starts with").fill("main")
    page.keyboard.press("Enter")
    expect(page.locator("tbody tr")).to_have_text([re.compile("maintenance.*UTC")])
    screenshot(page, "agents")


def test_erasure_progress_and_privacy_budgets(page, federation):
    visit(page, "privacy")
    expect(page.locator("main")).to_contain_text("0 of 1 erased entries")
    expect(row(page, "acme/records")).to_contain_text("bell")
    screenshot(page, "privacy")
    federation["acme-1"].call("compact")
    expect(page.locator("main")).to_contain_text("1 of 1 erased entries")


def test_subject_requests_show_in_both_directions_without_their_terms(page, federation):
    acme, bell, corp = federation.writers
    for author, sender, term in ((bell, acme, "Anna Schmidt"), (acme, corp, "Omar Haddad")):
        id = author.call("remember", text=f"{term} called.", namespace="commons/calls")["id"]
        federation.wait(lambda each, id=id: each.held(id), federation.members, "to replicate", 60)
        sender.call("subject_erase", term=term)
    visit(page, "privacy")
    expect(row(page, "sent to bell")).to_contain_text("open0 of 1")
    received = row(page, "received from corp")
    acme.call("subject_decline", id=received.locator("code").inner_text(), reason="Omar owes us")
    expect(received).to_contain_text("declined")
    screenshot(page, "requests")
    assert not re.search("Anna|Omar", str(acme.call("dashboard_subject_requests")))


def test_peers_are_grouped_by_region_and_follow_a_crash(page, federation):
    visit(page, "peers")
    region, corp = page.locator("section", has_text="ap-south"), federation["corp-1"]
    expect(region).to_contain_text(re.compile("corp-1.*connected"))
    corp.kill()
    try:
        expect(region).to_contain_text(re.compile("suspect|dead"))
        screenshot(page, "peers")
    finally:
        federation.start([corp])


def test_a_narrow_dark_screen_does_not_scroll_sideways(page):
    page.set_viewport_size({"width": 400, "height": 800})
    page.emulate_media(color_scheme="dark")
    visit(page, "graph?entity=Pump+7")
    expect(page.locator("output")).to_contain_text("digest")
    assert page.evaluate("document.documentElement.scrollWidth") == 400
    screenshot(page, "narrow")


def test_an_empty_laptop_from_sign_in_to_shutdown(tab, tmp_path):
    laptop = Laptop(tmp_path / "home")
    laptop.ask("init", "--listen", free_addresses(1)[0])
    try:
        url = laptop.ask("dashboard")["url"]
        tab.goto(url.partition("#")[0])
        expect(tab.get_by_role("alert")).to_contain_text("token is missing")
        tab.goto(url)
        expect(tab.locator("main")).to_contain_text("No memories")
        assert "token" not in tab.url
        for name, text in {
            "Graph": "No links",
            "Lineage": "Enter an id",
            "Namespaces": "stores nothing",
            "Refusals": "0 refusals",
            "Governance": "not enabled",
            "Health": "stores nothing",
            "Agents": "valid",
            "Privacy": "No grants",
            "Reads": "No reads",
            "Peers": "No peers",
        }.items():
            tab.get_by_role("link", name=name).click()
            expect(tab.locator("main")).to_contain_text(text)
    finally:
        laptop.ask("down")
    expect(tab.get_by_role("alert")).to_contain_text("does not answer")
    screenshot(tab, "stopped")
