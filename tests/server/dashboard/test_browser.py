"""The dashboard in headless Chromium, on a federation of three real nodes.

The pages' clock stands still until a test advances it, so no result depends on the machine's load.
Set DASHBOARD_SCREENSHOTS to a folder to keep a picture of each view.
"""

import os
import re
import shutil
import time
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from playwright.sync_api import expect, sync_playwright

from hive import Refused
from hive.node import clocks
from hive.server.dashboard.tokens import COUNT_MAX as TOKEN_COUNT_MAX
from hive.testbed.federation import Federation
from hive.testbed.loopback import free_addresses
from tests.server.dashboard.dashboard_data import GRANT, LINKS, MARKUP, PLANT, populate
from tests.server.dashboard.helpers import forwarded_port, reserved_port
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
POLL_MS = 3_000
ERASURE_DEADLINE_MS = 10_000
URL = "https://example.invalid/pumps/" + "a1b2c3d4" * 20
HEBREW = "המשאבה Grundfos דולפת בבוקר"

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
    federation["acme-1"].call("dashboard_open", port=reserved_port())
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
        context.clock.install(time=clocks.now_ms() / 1_000 - 3_600)
        context.clock.pause_at(clocks.now_ms() / 1_000)
        context.on("weberror", lambda error: problems.append(str(error.error)))
        context.on("console", lambda message: problems.append(message.text))
        context.on("dialog", lambda dialog: (problems.append("dialog"), dialog.dismiss()))
        context.on("request", lambda request: urls.append(request.url))
        yield context.new_page()
    assert [each for each in problems if not each.startswith("Failed to load resource")] == []
    assert [url for url in urls if not url.startswith("http://127.0.0.1:")] == []


@pytest.fixture
def page(tab, federation, decision):
    tab.goto(federation["acme-1"].call("dashboard_open")["launch_url"])
    expect(tab.locator("#node")).to_contain_text("acme-1")
    settle(tab)
    return tab


@pytest.fixture
def write(federation):
    """Calls an operation on a node, and waits until every node has the delta."""

    def write(member, operation, **arguments):
        result = member.call(operation, **arguments)
        id = result["forgets"][0]["id"] if operation == "forget" else result["id"]
        federation.wait(lambda each: each.held(id), federation.members, "to replicate", 60)
        return id

    return write


def settle(page):
    """Waits until the page has no request in flight."""
    expect(page.locator("main[aria-busy=false]")).to_have_count(1)
    expect(page.locator("[aria-busy=true]")).to_have_count(0)


def navigate(page, action):
    """Runs an action that opens a view, and waits for that view."""
    page.evaluate("document.querySelector('main').ariaBusy = 'true'")
    action()
    settle(page)


def visit(page, route):
    navigate(page, lambda: page.goto(f"{page.url.partition('#')[0]}#/{route}"))


def open_tab(page, url):
    """Another tab of the same browser, on a link or on a route."""
    other = page.context.new_page()
    other.goto(url if url.startswith("http") else f"{page.url.partition('#')[0]}#/{url}")
    settle(other)
    return other


def poll(page, within_ms=POLL_MS):
    """Lets every tab make the polls that are due within a time, and waits for their answers."""
    for _ in range(within_ms // POLL_MS):
        for each in page.context.pages:
            settle(each)
        page.clock.fast_forward(POLL_MS)
    for each in page.context.pages:
        settle(each)


def poll_until(page, locator, pattern):
    """For a change that the node itself learns of only after a while."""
    give_up_at = time.perf_counter() + PATIENCE_MS / 1_000
    while not re.search(pattern, "".join(locator.all_text_contents())):
        assert time.perf_counter() < give_up_at, page.locator("body").inner_text()
        time.sleep(0.5)
        poll(page)


def hold_requests(page, operation):
    """Holds back the calls of an operation from now on. The result waits for each in turn."""
    held = []
    page.route(f"**/api/{operation}", lambda route: held.append(route))

    def next_request():
        give_up_at = time.perf_counter() + PATIENCE_MS / 1_000
        while not held:
            assert time.perf_counter() < give_up_at, f"no call of {operation}"
            page.wait_for_timeout(50)
        return held.pop(0)

    return iter(next_request, None)


def everything_in(page):
    """The document, its address and fields, the diagram's data and what the browser has stored."""
    return page.content() + page.evaluate(
        """JSON.stringify([
          location.href, [...document.querySelectorAll('input')].map((each) => each.value),
          document.querySelector('.canvas')?._cyreg.cy.elements().jsons(),
          {...localStorage}, {...sessionStorage}, history.state,
        ])"""
    )


def row(page, text):
    return page.locator("tbody tr", has_text=text)


def expect_notice(page, text):
    """A busy node may add other notices."""
    expect(page.locator(".notice", has_text=text)).to_have_count(1)


def screenshot(page, name):
    if folder := os.environ.get("DASHBOARD_SCREENSHOTS"):
        page.clock.run_for(500)  # the canvas sharpens its labels over several frames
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
    expect_notice(page, "nearest 200 links")
    assert page.evaluate(f"{CYTOSCAPE}.zoom()") * 12 >= 9  # the labels' size in pixels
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
    row(page, "(forgotten)").get_by_role("button").click()
    expect(page.locator("aside")).to_contain_text("forgotten")
    assert "gate code" not in page.content()


def test_disputes_and_retractions_show_in_watch_search_and_lineage(page, federation, write):
    acme, bell, corp = federation.writers
    visit(page, "watch?q=valve nine")
    expect(page.locator("main")).to_contain_text("Nothing relevant has arrived")
    shared = {"namespace": "commons/valves"}
    finding = write(acme, "remember", text="Valve nine holds.", **shared)
    write(bell, "confirm", id=finding)
    write(corp, "dispute", id=finding, because=MARKUP)
    decision = write(bell, "remember", text="Run the night shift.", parents=[finding], **shared)
    write(acme, "kg_invalidate", id=finding, reason="faulty gauge")
    poll(page)
    events = ["retraction", "dispute", "confirmation", "memory"]
    expect(page.locator("td:first-child .badge")).to_have_text(events)
    expect(page.locator("tbody tr").nth(1)).to_contain_text(MARKUP)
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
    expect(page.locator(".centre")).to_contain_text('"] #&')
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
    poll_until(page, row(page, PLANT), "3 of 3")
    expect_notice(page, "no other known node holds their namespace")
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
    poll(page)
    expect(page.locator("main")).to_contain_text("1 of 1 erased entries")


def test_subject_requests_show_in_both_directions_without_their_terms(page, federation):
    acme, bell, corp = federation.writers
    for author, sender, term in ((bell, acme, "Anna Schmidt"), (acme, corp, "Omar Haddad")):
        id = author.call("remember", text=f"{term} called.", namespace="commons/calls")["id"]
        federation.wait(lambda each, id=id: each.held(id), federation.members, "to replicate", 60)
        sender.call("subject_erase", term=term)
    visit(page, "privacy")
    poll_until(page, page.locator("main"), "received from corp")
    expect(row(page, "sent to bell")).to_contain_text("open0 of 1")
    received = row(page, "received from corp")
    acme.call("subject_decline", id=received.locator("code").inner_text(), reason="Omar owes us")
    poll(page)
    expect(received).to_contain_text("declined")
    screenshot(page, "requests")
    assert not re.search("Anna|Omar", str(acme.call("dashboard_subject_requests")))

    federation.wait(lambda each: each.call("subject_requests")["requests"], [bell], "a request", 60)
    (request,) = bell.call("subject_requests")["requests"]
    bell.call("subject_erase", request=request["id"])
    poll_until(page, row(page, "sent to bell"), "erased")
    visit(page, "search")
    assert "" not in [text.strip() for text in page.locator(".entry").all_inner_texts()]
    visit(page, "search?prefix=commons/calls/subject-requests")
    poll_until(page, page.locator("main"), "an answer to an erasure request")


def test_no_open_view_keeps_erased_text(page, federation, write):
    acme, bell, _ = federation.writers
    shared = {"namespace": "commons/cranes"}
    root = write(acme, "remember", text="The yard was inspected.", **shared)
    write(acme, "link", subject="Yard", relation="has", object="Gantry", **shared)
    visit(page, "watch?q=harbour crane")
    routes = "search?prefix=commons/cranes", "search?q=harbour crane", f"lineage?id={root}"
    tabs = [page, *(open_tab(page, route) for route in routes)]
    graph = open_tab(page, "graph?entity=Yard")

    def remember(member, secret, **more):
        text = f"The harbour crane is run by {secret}."
        return write(member, "remember", text=text, parents=[root], **shared, **more)

    def link(member, secret):
        return write(member, "link", subject="Yard", relation="run_by", object=secret, **shared)

    def showing(secret):
        return [each for each in (*tabs, graph) if secret in everything_in(each)]

    def check_erased(secret):
        poll(page, ERASURE_DEADLINE_MS)
        assert showing(secret) == []
        for each in (*tabs, graph):
            expect(each.get_by_role("alert")).to_have_count(0)
        expect(row(graph, "Gantry")).to_have_count(1)

    ids = [remember(bell, "Quillon"), link(bell, "Quillon")]
    write(acme, "dispute", id=ids[0], because="The rota says otherwise")
    remember(acme, "Zebedee")
    link(acme, "Zebedee")
    poll(page)
    row(graph, "Quillon").get_by_role("button").click()
    row(tabs[-1], "Quillon").get_by_role("button").click()
    for each in (graph, tabs[-1]):
        expect(each.locator("aside")).to_contain_text("Quillon")
    assert showing("Quillon") == showing("Zebedee") == [*tabs, graph]
    write(bell, "forget", ids=ids)
    check_erased("Quillon")
    dispute = page.locator("tbody tr", has=page.get_by_text("dispute", exact=True))
    expect(dispute).to_contain_text(re.compile(r"The rota says otherwise.*\(forgotten\)"))
    acme.call("subject_erase", term="Zebedee")
    check_erased("Zebedee")

    for ttl_s in (4, 16, 64, 256):  # on a busy machine, a memory can expire before it is shown
        id = remember(acme, f"Wystan{ttl_s}x", ttl_s=ttl_s)
        poll(page)
        if was_shown := showing(f"Wystan{ttl_s}x") == tabs:
            break
    assert was_shown
    federation.wait(lambda each: each.held(id)["state"] == "expired", [acme], "to expire", 400, 0.5)
    check_erased("Wystan")


def test_a_followed_entity_leaves_no_name_in_the_browser(page, federation, write):
    acme, bell, _ = federation.writers
    shared = {"namespace": "commons/pilots"}
    write(acme, "link", subject="Tugboat", relation="steered_by", object="Marisol", **shared)
    write(acme, "link", subject="Marisol", relation="lives_in", object="Brest", **shared)
    visit(page, "search?prefix=commons/pilots&q=Tugboat")
    navigate(page, row(page, "steered_by").get_by_role("link", name="Marisol").click)
    page.get_by_label("Depth").fill("1")
    for action in (lambda: page.keyboard.press("Enter"), page.reload):
        navigate(page, action)
        expect(page.locator(".centre")).to_contain_text("Marisol")
        expect(page.locator("tbody tr")).to_have_count(2)
    suggested = open_tab(page, "graph?prefix=commons/pilots&entity=MARISOL")
    navigate(suggested, suggested.get_by_role("button", name="Marisol").click)
    expect(row(suggested, "lives_in")).to_have_count(1)

    acme.call("subject_erase", term="Marisol")
    poll(page, ERASURE_DEADLINE_MS)
    for each in (page, suggested):
        expect(each.locator("main")).to_contain_text("The link that led here was erased")
        assert "Marisol" not in everything_in(each)

    # The table shows the canonical name, which also finds the other organisation's links.
    write(bell, "entity_register", name="Osprey", aliases=["Osprey Ltd"], **shared)
    write(bell, "link", subject="Ferry", relation="built_by", object="Osprey Ltd", **shared)
    write(acme, "link", subject="Osprey", relation="based_in", object="Cork", **shared)
    page.get_by_label("Entity").fill("Ferry")
    navigate(page, page.get_by_role("button", name="Show").click)
    navigate(page, row(page, "built_by").get_by_role("link", name="Osprey").click)
    expect(row(page, "based_in")).to_have_count(1)
    assert "Osprey" not in page.url


def test_text_goes_if_the_node_does_not_confirm_it_and_returns_when_it_does(page):
    visit(page, f"search?prefix={PLANT}")
    held = hold_requests(page, "dashboard_poll")
    page.clock.run_for(ERASURE_DEADLINE_MS)
    expect(page.locator("main")).to_contain_text("Waiting for the node")
    assert "Pump 7" not in everything_in(page)
    next(held).continue_()
    expect(page.locator("main")).to_contain_text("Pump 7 leaks")


@pytest.mark.parametrize("delay_ms", [6_000, 12_000])
def test_a_slow_answer_does_not_extend_the_time_of_erased_text(page, federation, write, delay_ms):
    acme = federation["acme-1"]
    id = write(acme, "remember", text="The Petrel valve sticks", namespace=PLANT)
    searches = hold_requests(page, "dashboard_search")
    page.goto(f"{page.url.partition('#')[0]}#/search?q=Petrel")
    search = next(searches)
    answer = search.fetch()
    assert "valve sticks" in answer.text()
    write(acme, "forget", ids=[id])

    page.clock.run_for(delay_ms)
    search.fulfill(response=answer)
    settle(page)
    if delay_ms < ERASURE_DEADLINE_MS:
        expect(page.locator("main")).to_contain_text("valve sticks")
    else:
        assert "valve sticks" not in everything_in(page)

    page.clock.run_for(max(ERASURE_DEADLINE_MS - delay_ms, POLL_MS))
    next(searches)  # the node has answered a poll, and the page reads again
    assert "valve sticks" not in everything_in(page)
    expect(page.locator("main")).to_contain_text("Waiting for the node")


def test_a_late_answer_is_shown_once_the_node_has_confirmed_it(page):
    queries = hold_requests(page, "kg_query")
    page.goto(f"{page.url.partition('#')[0]}#/graph?entity=Pump 7")
    held = next(queries), next(queries)
    page.clock.run_for(2 * ERASURE_DEADLINE_MS)
    for query in held:
        query.continue_()
    expect(page.locator("main")).to_contain_text("Waiting for the node")
    page.clock.run_for(POLL_MS)
    expect(row(page, "Pump 7").first).to_be_visible()
    assert page.evaluate(f"{CYTOSCAPE}.edges().length") > 0


def test_a_view_stays_during_a_slow_update_until_something_is_erased(page, federation, write):
    acme = federation["acme-1"]
    id = write(acme, "remember", text="The Fulmar valve sticks", namespace=PLANT)
    visit(page, "search?q=Fulmar")
    write(acme, "remember", text="An unrelated note", namespace=PLANT)
    searches = hold_requests(page, "dashboard_search")
    page.clock.run_for(POLL_MS)
    next(searches)

    def answer_one_poll(after_ms):
        with page.expect_request_finished(lambda request: request.url.endswith("dashboard_poll")):
            page.clock.run_for(after_ms)

    for _ in range(2):  # together longer than the first confirmation lasts
        answer_one_poll(after_ms=5_000)
    expect(page.locator("main")).to_contain_text("Fulmar valve sticks")
    write(acme, "forget", ids=[id])
    for _ in range(2):
        answer_one_poll(after_ms=ERASURE_DEADLINE_MS // 2)
    assert "valve sticks" not in everything_in(page)


def test_an_idle_view_adds_nothing_to_the_read_log(page, federation):
    def reads():
        return federation["acme-1"].call("audit_log", prefix="acme/records")["reads"]

    visit(page, "search?prefix=acme/records")
    expect(page.locator("article")).to_have_count(1)
    for _ in range(10):  # a delta that arrives meanwhile makes the view read again
        before = reads()
        poll(page, 2 * POLL_MS)
        if is_unchanged := reads() == before:
            break
    assert is_unchanged


def test_an_open_read_log_shows_a_new_read(page, federation):
    acme = federation["acme-1"]

    def is_logged(member):
        reads = member.call("audit_log", prefix="acme/records")["reads"]
        return any(read["operation"] == "recall" for read in reads)

    visit(page, "reads?prefix=acme/records")
    expect(row(page, "recall")).to_have_count(0)
    acme.call("recall", text="script alert", prefix="acme/records")
    federation.wait(is_logged, [acme], "to log the read", 120)
    poll(page)
    expect(row(page, "recall")).to_have_count(1)


def test_a_reload_unfolds_only_the_policy_that_was_unfolded(page):
    visit(page, "governance")
    row(page, "acme/healthcare").get_by_text("Policy file").click()
    navigate(page, page.reload)
    expect(page.locator("details[open]")).to_have_text([re.compile("acme/healthcare")])


def test_health_follows_a_node_that_begins_to_refuse_writes(page):
    refused = []

    def answer(route):
        writes = {"accepted_in": ["acme"], "refused": refused}
        route.fulfill(json={**route.fetch().json(), "writes": writes})

    # A real node refuses them 40 s after it has lost its peers.
    page.route("**/api/dashboard_summary", answer)
    visit(page, "health")
    expect(page.locator(".notice", has_text="writes are refused")).to_have_count(0)
    refused.append({"namespace": "commons", "reason": "not_fresh", "detail": ""})
    poll(page)
    expect_notice(page, "writes are refused in commons")
    expect(page.locator(".stats")).not_to_contain_text("accepted")


def test_an_open_action_follows_its_decision(page, federation):
    acme = federation["acme-1"]
    id = acme.call("remember", text="Locker 12 is Ingrid's.", namespace="acme/records")["id"]
    with acme.connection() as client, pytest.raises(Refused, match="pending action"):
        client.forget([id])
    action = acme.call("policy_pending")["actions"][-1]["id"]
    visit(page, f"governance?action={action}")
    expect(page.locator("main")).to_contain_text(re.compile("pending.*0 of 1.*Ingrid"))
    acme.call("policy_approve", id=action, agent="maintenance", wait_s=60)
    federation.wait(
        lambda each: each.call("policy_action", id=action)["state"] == "done", [acme], "done", 120
    )
    poll(page, 5_000)
    expect(page.locator("h2 .badge")).to_have_text("done")
    assert "Ingrid" not in everything_in(page)


def test_every_view_shows_a_links_start_disputes_and_replaced_versions(page, federation, write):
    acme, bell, _ = federation.writers
    shared = {"namespace": "commons/docks"}
    visit(page, "watch?q=Derrick operated by Zoe")
    parts = {"subject": "Derrick", "relation": "operated_by", "object": "Zoe"}
    id = write(acme, "link", valid_from="2131-01-01", **parts, **shared)
    write(bell, "dispute", id=id, because="She has retired")
    old = write(acme, "remember", text="The derrick is operated by Zoe.", **shared)
    write(bell, "dispute", id=old, because="Yan helps")
    write(acme, "update", id=old, text="The derrick is operated by Zoe and Yan.")
    poll(page)
    expect(row(page, "operated by Zoe.").last).to_contain_text("superseded")
    marked = re.compile("from 2131-01-01.*upcoming.*disputed.*She has retired")
    expect(row(page, "operated_by").last).to_contain_text(marked)
    for route in ("search?q=Derrick", f"lineage?id={id}", "graph?entity=Derrick"):
        visit(page, route)
        expect(row(page, "operated_by")).to_contain_text(marked)
    assert "disputed" in page.evaluate(f"{CYTOSCAPE}.edges().data('label')")
    page.get_by_role("button", name="operated_by").click()
    expect(page.locator("aside")).to_contain_text(marked)

    write(acme, "kg_invalidate", id=id, reason="A mistake")
    visit(page, f"lineage?id={old}")
    expect(page.locator("aside")).to_contain_text("superseded")
    labels = page.evaluate(f"{CYTOSCAPE}.nodes().map((node) => node.data('label')).join()")
    assert "earlier version disputed" in " ".join(labels.split())
    invalidated = write(acme, "link", subject="Quay", relation="is", object="open", **shared)
    write(acme, "kg_invalidate", id=invalidated, reason="It was flooded")
    visit(page, f"lineage?id={invalidated}")
    expect(page.locator("aside")).to_contain_text("invalidated: It was flooded")


def test_a_memory_that_is_not_yet_true_shows_its_start(page, federation):
    fields = {"text": "The mast is blue.", "namespace": "acme/masts", "valid_from_ms": "2131-01-01"}
    id = federation["acme-1"].call("remember", **fields)["id"]
    for route in ("search?prefix=acme/masts", f"lineage?id={id}"):
        visit(page, route)
        expect(page.locator(".entry").last).to_contain_text("upcoming: true from 2131-01-01")


def test_search_says_that_links_were_left_out_and_leads_to_them(page):
    visit(page, "search?prefix=acme/bulk&q=what has hub")
    expect_notice(page, "Related links were left out")
    navigate(page, page.get_by_role("button", name="more").click)
    expect(page.locator(".centre")).to_contain_text("“has” links around “hub”")
    assert "hub" not in page.url


def test_one_organisations_links_do_not_hide_anothers(page, federation, write):
    acme, bell, _ = federation.writers
    shared = {"namespace": "commons/crowd"}
    links = [{"subject": "Silo", "relation": "holds", "object": f"lot {n}"} for n in range(200)]
    acme.call("link_many", links=links, **shared)
    last = write(acme, "link", subject="Silo", relation="holds", object="rye", **shared)
    write(bell, "link", subject="Silo", relation="is", object="unsafe", parents=[last], **shared)
    visit(page, "graph?prefix=commons/crowd&entity=Silo")
    expect(page.locator("section", has_text="Also from other")).to_contain_text("unsafe")


def test_every_view_shows_the_nodes_warnings(page, decision):
    for view in ("search?", "search?q=seal&", "watch?q=seal&", "graph?", "namespaces?"):
        visit(page, f"{view}prefix=comons/plant")
        expect_notice(page, f"Did you mean the namespace {PLANT}?")

    def add_warning(route):
        answer = route.fetch().json()
        route.fulfill(json={**answer, "warnings": [MARKUP]})

    # A real node warns like this only after a minute without its partners.
    page.route("**/api/*", add_warning)
    for view in ("graph?entity=Pump+7", "watch?q=seal", f"lineage?id={decision}", "reads", "peers"):
        visit(page, view)
        expect_notice(page, MARKUP)
    expect(page.locator("main img, main script")).to_have_count(0)


def test_watch_marks_cut_texts_and_lists_and_separates_ids(page, federation):
    acme, own = federation["acme-1"], {"namespace": "acme/turbines"}
    visit(page, "watch?q=wind turbine blade")
    text = "Inspect each wind turbine blade for cracks. " * 6 + "Then restart."
    ids = [acme.call("remember", text=each, **own)["id"] for each in (text, "A wind turbine blade")]
    poll(page)
    expect(row(page, "Inspect each").locator(".text")).to_contain_text(re.compile("…$"))
    navigate(page, page.get_by_text("The text is cut").click)
    expect(page.locator("aside")).to_contain_text("Then restart.")
    expect(row(page, "Inspect each")).to_contain_text("The text is cut")

    acme.call("forget", ids=ids)
    navigate(page, page.go_back)
    targets = row(page, "retraction").locator(".targets > li > a").all_inner_texts()
    assert sorted(targets) == sorted(id[:12] for id in ids)
    acme.call(
        "remember_many", items=[{"text": f"Wind turbine blade {n}"} for n in range(201)], **own
    )
    poll(page)
    expect_notice(page, "newest 200 of 204 events")
    expect(page.locator("tbody tr")).to_have_count(200)


def test_back_and_reload_keep_the_place_without_storing_text(page, federation):
    acme = federation["acme-1"]

    def remember(text):
        acme.call("remember", text=text, namespace="acme/eu")

    def stored():
        return page.evaluate(
            "JSON.stringify([{...localStorage}, {...sessionStorage}, history.state])"
        )

    visit(page, "watch?q=coolant tank")
    remember("The coolant tank is Xanthic.")
    poll(page)
    navigate(page, page.locator("tbody a").first.click)
    remember("The coolant tank is empty.")
    navigate(page, page.go_back)
    expect(page.locator("tbody tr")).to_have_count(2)
    remember("The coolant tank is full.")
    navigate(page, page.reload)
    expect(page.locator("tbody tr")).to_have_count(3)
    assert "Xanthic" not in stored()

    visit(page, "search?prefix=acme/eu")
    page.get_by_text("Show older").click()
    expect(page.locator("article")).to_have_count(54)
    card = page.locator("article", has=page.get_by_text("Order 3", exact=True))
    card.get_by_text("Provenance").click()
    top = card.bounding_box()["y"]
    navigate(page, card.get_by_role("link", name="Lineage").click)
    remember("A newer order")
    for action in (page.go_back, page.reload):
        navigate(page, action)
        assert card.bounding_box()["y"] == pytest.approx(top, abs=2)
        expect(card.get_by_text("Trust chain")).to_be_visible()
    assert "Order" not in stored()

    newer = [{"text": f"Newer order {number}"} for number in range(110)]
    acme.call("remember_many", items=newer, namespace="acme/eu")
    navigate(page, page.reload)
    assert card.bounding_box()["y"] == pytest.approx(top, abs=2)

    visit(page, "health")
    length = page.evaluate("history.length")
    with page.expect_response("**/api/doctor"):
        page.get_by_text("Check again").click()
    settle(page)
    assert page.evaluate("history.length") == length


def test_long_words_and_hebrew_fit_every_view_wide_and_narrow(page, federation):
    acme, own = federation["acme-1"], {"namespace": "acme/wide"}
    watch = open_tab(page, "watch?q=Grundfos")
    id = acme.call("remember", text=HEBREW, **own)["id"]
    acme.call("remember", text=f"Grundfos {URL}", parents=[id], **own)
    for end in ("one", "two"):
        acme.call("link", subject="Grundfos", relation="manual", object=f"{URL}/{end}", **own)
    poll(page)

    def check(tab, has_hebrew=False):
        for width in (420, 1280):
            tab.set_viewport_size({"width": width, "height": 850})
            too_wide = tab.evaluate(
                """[...document.querySelectorAll('header, nav, main, .card:not(.drawing), .scroll')]
                  .filter((each) => each.scrollWidth > each.clientWidth + 1
                    || each.getBoundingClientRect().right > innerWidth)
                  .map((each) => each.outerHTML.slice(0, 200))"""
            )
            assert too_wide == [], (tab.url, width)
        if has_hebrew:
            expect(tab.locator(".text", has_text=HEBREW).first).to_have_css("direction", "rtl")

    check(watch, has_hebrew=True)
    for route in ("search?q=Grundfos", f"lineage?id={id}"):
        visit(page, route)
        check(page, has_hebrew=True)
    for view in [
        "namespaces",
        "health",
        "peers",
        "refusals",
        "governance",
        "agents?name=m",
        "privacy",
        "reads",
    ]:
        visit(page, view)
        check(page)
    visit(page, "graph?entity=Grundfos")
    check(page)
    expect(row(page, f"{URL}/two")).to_have_count(1)
    assert len(set(page.evaluate(f"{CYTOSCAPE}.nodes().map((node) => node.data('label'))"))) == 3


def test_wide_letters_fit_their_box_and_a_long_namespace_keeps_its_indent(page, federation):
    namespace = "acme/" + "w" * 60
    id = federation["acme-1"].call("remember", text="水泵在早晨漏水" * 12, namespace=namespace)[
        "id"
    ]
    federation["acme-1"].call("remember", text="W" * 90, parents=[id], namespace=namespace)
    visit(page, f"lineage?id={id}")
    excess = "(node) => node.boundingBox().w - node.boundingBox({includeLabels: false}).w"
    assert page.evaluate(f"{CYTOSCAPE}.nodes().map({excess})") == [0, 0]

    visit(page, "namespaces?prefix=acme")
    long, short = (row(page, name).get_by_role("link").first for name in (namespace, "acme/eu"))
    assert long.bounding_box()["x"] == short.bounding_box()["x"]


def test_lineage_follows_the_field_that_was_typed_last(page, decision):
    visit(page, "agents?name=maintenance")
    navigate(page, page.get_by_role("link", name="maintenance").click)
    page.get_by_label("Id of a memory").fill(decision)
    page.keyboard.press("Enter")
    expect(page.locator("aside")).to_contain_text("Replace every S-40 seal")


def test_graph_keeps_colours_follows_the_theme_and_reads_its_own_times(page):
    def colours():
        pairs = f"{CYTOSCAPE}.edges().map((edge) => [edge.data('org'), edge.style('line-color')])"
        return dict(page.evaluate(pairs))

    visit(page, "graph?entity=Heat+alarm&depth=1")
    alone = colours()
    visit(page, f"graph?prefix={PLANT}")
    navigate(page, page.reload)
    assert alone == {"corp": colours()["corp"]}
    assert len(set(colours().values())) == 3

    known_since = row(page, "held_at").locator("td").last.inner_text()
    page.get_by_label("Known as of").fill(known_since)
    navigate(page, lambda: page.keyboard.press("Enter"))
    expect(page.locator("output")).to_contain_text(f"As of {known_since}")
    expect(row(page, "held_at")).to_have_count(1)

    page.emulate_media(color_scheme="dark")
    give_up_at = time.perf_counter() + PATIENCE_MS / 1_000
    while page.evaluate(f"{CYTOSCAPE}.nodes().style('text-background-color')") != "rgb(28,32,39)":
        assert time.perf_counter() < give_up_at
        page.wait_for_timeout(50)


def test_an_error_quotes_the_input_as_text(page):
    for route in (f"lineage?id={MARKUP[:20]}", f"graph?as_of={MARKUP[:20]}"):
        visit(page, route)
        expect(page.get_by_role("alert")).to_contain_text(MARKUP[:20])
        expect(page.locator("#error img")).to_have_count(0)
    style = "(each) => getComputedStyle(each, '::first-letter').textTransform"
    assert page.locator("#error strong").evaluate(style) == "none"


def test_a_code_works_once_and_through_a_forwarded_port(tab, federation, decision):
    url = federation["acme-1"].call("dashboard_open")["launch_url"]
    port = urlsplit(url).port
    with forwarded_port(port) as local_port:
        url = url.replace(f":{port}/", f":{local_port}/")
        tab.goto(url)
        expect(tab.locator("article").first).to_be_visible()
        assert "code" not in tab.url
        second = open_tab(tab, url)
        expect(second.get_by_role("alert")).to_contain_text("has been used")
        expect(second.locator("article")).to_have_count(0)
        visit(tab, "peers")
        expect(row(tab, "bell-1")).to_have_count(1)
        second.close()
        tab.goto("about:blank")


def test_a_closed_dashboard_says_so_and_its_old_link_signs_out_no_tab(page, federation):
    acme = federation["acme-1"]
    old = acme.call("dashboard_open")["url"]
    visit(page, "peers")
    acme.call("dashboard_close")
    poll(page)
    expect(page.get_by_role("alert")).to_contain_text("dashboard was closed")
    expect(page.locator("tbody tr")).to_have_count(0)

    new = acme.call("dashboard_open")["url"]
    assert urlsplit(new).port == urlsplit(old).port
    poll(page)
    expect(page.get_by_role("alert")).to_contain_text("dashboard was closed")
    open_tab(page, new).close()
    dead = open_tab(page, old)
    expect(dead.get_by_role("alert")).to_contain_text("unknown or expired")
    poll(page)
    expect(row(page, "bell-1")).to_have_count(1)
    expect(page.get_by_role("alert")).to_have_count(0)
    expect(dead.locator("article")).to_have_count(0)


def test_a_link_that_ends_first_signs_out_no_tab_with_a_valid_one(tab, federation, decision):
    acme = federation["acme-1"]
    older, newer = (acme.call("dashboard_open")["url"] for _ in range(2))
    tab.goto(newer)
    settle(tab)
    open_tab(tab, older).close()
    for _ in range(TOKEN_COUNT_MAX - 1):  # this revokes the older token, without a wait
        acme.call("dashboard_open")
    visit(tab, "peers")
    expect(tab.get_by_role("alert")).to_have_count(0)
    expect(row(tab, "bell-1")).to_have_count(1)


def test_a_stopped_node_is_shown_as_stopped(page, federation):
    corp = federation["corp-1"]
    visit(page, "health")
    poll_until(page, row(page, PLANT), "3 of 3")
    corp.terminate()
    corp.stop(PATIENCE_MS / 1_000)
    try:
        # On a busy machine, the announcement of a shutdown can be lost.
        poll_until(page, page.locator("main"), "corp-1 is (stopped|dead)")
        expect(row(page, PLANT)).to_contain_text("2 of 3")
        expect(page.locator(".stats")).not_to_contain_text("healthy")
        visit(page, "peers")
        expect(row(page, "corp-1").locator(".badge.bad")).to_have_text(re.compile("stopped|dead"))
    finally:
        federation.start([corp])


def test_peers_are_grouped_by_region_and_follow_a_crash(page, federation):
    visit(page, "peers")
    region, corp = page.locator("section", has_text="ap-south"), federation["corp-1"]
    poll_until(page, region, "corp-1.*connected")
    corp.kill()
    try:
        poll_until(page, region, "suspect|dead")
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
        url = laptop.ask("dashboard", "--port", str(reserved_port()))["url"]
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
        laptop.ask("down")
        poll(tab)
        expect(tab.get_by_role("alert")).to_contain_text("dashboard was closed")
        screenshot(tab, "stopped")
        open_tab(tab, laptop.ask("dashboard")["url"]).close()
        poll(tab)
        expect(tab.locator("main")).to_contain_text("No peers")
    finally:
        laptop.ask("down")
