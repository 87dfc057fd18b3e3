"""The dashboard in headless Chromium, on a federation of three real nodes.

The pages' clock stands still until a test advances it, so no result depends on the machine's load.
All tests share one tab, because a new window costs more than most tests do.
Set DASHBOARD_SCREENSHOTS to a folder to keep a picture of each view.
"""

import re
import time
from urllib.parse import urlsplit

import pytest
from playwright.sync_api import expect, sync_playwright

from hive import Refused
from hive.node import clocks
from hive.node.issuer.enrolment import join
from hive.server.dashboard.tokens import COUNT_MAX as TOKEN_COUNT_MAX
from hive.testbed.federation import Federation
from hive.testbed.loopback import free_addresses
from hive.testbed.member import Member
from tests.server.dashboard.browsing import (
    CHROMIUM,
    CYTOSCAPE,
    ERASURE_DEADLINE_MS,
    FLAGS,
    PATIENCE_MS,
    POLL_MS,
    card,
    everything_in,
    expect_notice,
    hold_requests,
    item,
    navigate,
    open_tab,
    override_arguments,
    poll,
    poll_until,
    poll_until_true,
    row,
    screenshot,
    settle,
    visit,
)
from tests.server.dashboard.dashboard_data import (
    GRANT,
    LINKS,
    MARKUP,
    PLANT,
    await_connected,
    await_held,
    populate,
    wait,
)
from tests.server.dashboard.helpers import forwarded_port, reserved_port
from tests.support.cli.shell import Laptop

VIEWPORT = {"width": 1280, "height": 800}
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
def problems():
    """Script errors, CSP violations, dialogs and requests to other hosts."""
    return []


@pytest.fixture(scope="module")
def shared_tab(problems):
    def check_request(request):
        if not request.url.startswith("http://127.0.0.1:"):
            problems.append(request.url)

    expect.set_options(timeout=PATIENCE_MS)
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=CHROMIUM, args=FLAGS)
        context = browser.new_context(viewport=VIEWPORT)
        context.set_default_timeout(PATIENCE_MS)
        context.clock.install(time=clocks.now_ms() / 1_000 - 3_600)
        context.clock.pause_at(clocks.now_ms() / 1_000)
        context.on("weberror", lambda error: problems.append(str(error.error)))
        context.on("console", lambda message: problems.append(message.text))
        context.on("dialog", lambda dialog: (problems.append("dialog"), dialog.dismiss()))
        context.on("request", check_request)
        yield context.new_page()
        browser.close()


@pytest.fixture
def tab(shared_tab, problems):
    """Fails the test on any of the `problems`, and resets the tab for the next test."""
    tab = shared_tab
    problems.clear()
    yield tab
    for other in tab.context.pages[1:]:
        other.close()
    tab.unroute_all(behavior="ignoreErrors")
    # The next test may open the same view, which needs a change of the address.
    if tab.url.startswith("http"):
        tab.evaluate("history.replaceState(null, '', '#/left')")
    tab.set_viewport_size(VIEWPORT)
    tab.emulate_media(color_scheme="light")
    assert [each for each in problems if not each.startswith("Failed to load resource")] == []


@pytest.fixture
def page(tab, federation, decision):
    """The tab with a valid token for acme-1. It may still show the last test's view."""
    link = federation["acme-1"].call("dashboard_open")
    if urlsplit(tab.url).netloc == urlsplit(link["url"]).netloc:
        tab.evaluate(
            "(token) => localStorage.setItem('hive-dashboard-token', token)", link["token"]
        )
    else:
        navigate(tab, lambda: tab.goto(link["launch_url"]))
        expect(tab.locator("#node")).to_contain_text("acme-1")
    return tab


@pytest.fixture
def write(federation):
    """Calls an operation on a node, and waits until every node has the delta."""

    def write(member, operation, **arguments):
        result = member.call(operation, **arguments)
        id = result["forgets"][0]["id"] if operation == "forget" else result["id"]
        await_held(federation, id)
        return id

    return write


def run_pattern(page, *patterns, **groups):
    page.get_by_label("Patterns").fill("\n".join(patterns))
    for name, pattern in groups.items():
        page.get_by_label(name).fill(pattern)
    navigate(page, page.get_by_role("button", name="Run").click)


def labels_of(page, kind):
    """The sorted labels of the diagram's `nodes` or `edges`."""
    return sorted(page.evaluate(f"{CYTOSCAPE}.{kind}().map((each) => each.data('label'))"))


def finding_codes(page):
    return set(card(page, "Findings").locator("td:nth-child(2)").all_text_contents())


def test_an_empty_laptop_from_sign_in_to_shutdown(tab, tmp_path):
    """It is the first test, so that the federation does not run idle beside it."""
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


def test_search_shows_provenance_and_pages(page):
    visit(page, f"search?prefix={PLANT}")
    page.get_by_label("Question, keywords or id").fill("which seal hardens?")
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
    expect(item(page, "Forty replacements")).to_contain_text("1 step after")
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
    expect(item(page, "Valve nine holds")).to_contain_text("invalidated: faulty gauge")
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
    expect(page.locator("article .fields")).to_contain_text(f'Key {MARKUP}Metadata {{"note":"<img')
    page.locator("article").get_by_text("Lineage").click()
    check("aside")
    visit(page, "graph?prefix=acme/markup")
    page.get_by_role("link", name='"] #&').click()
    expect(page.locator(".centre")).to_contain_text('"] #&')
    page.get_by_role("button", name=MARKUP).click()
    check("aside")
    for namespace in ("commons/eu", "acme/reviewed"):  # a vote's comment, and a pending write
        visit(page, "governance")
        row(card(page, "Pending approvals"), namespace).get_by_role("link").click()
        check("main")

    visit(page, "graph?mode=pattern&prefix=acme/markup")
    run_pattern(page, f'?a "{MARKUP}" ?b')
    check(".rows")
    page.get_by_role("button", name=MARKUP).click()
    check("aside")
    run_pattern(page, f'"{MARKUP}" absent ?b')
    check(".empty")
    run_pattern(page, f"?a has {MARKUP}")
    expect(page.get_by_role("alert")).to_contain_text("<img src=x")
    expect(page.locator("#error img, #error script")).to_have_count(0)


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
    expect(row(card(page, "Policies"), "acme/healthcare")).to_contain_text("hipaa_compliant=true")
    expect(row(page, "commons/eu")).to_contain_text("2 of 3")
    expect(row(page, "corp-1")).to_contain_text(re.compile("voter|leader"))
    screenshot(page, "governance")
    row(page, "commons/eu").get_by_role("link").click()
    expect(page.locator("pre").first).to_contain_text('+regions = ["eu-*"]')
    screenshot(page, "approval")


def test_an_approver_sees_what_a_forget_would_erase_and_that_read_is_logged(page):
    visit(page, "governance")
    row(card(page, "Pending approvals"), "acme/records").get_by_role("link").click()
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
    page.get_by_text("First page").click()
    expect(page.locator("tbody tr").first).to_contain_text("sensor-000")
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
    federation["bell-1"].call("aggregate", namespace="acme/records", rho=0.025, timeout_s=80)
    poll(page)
    expect(row(page, "acme/records").locator("progress")).to_have_js_property("position", 0.25)
    expect(page.locator("main")).to_contain_text("1 of 1 erased entries")


def test_subject_requests_show_in_both_directions_without_their_terms(page, federation):
    acme, bell, corp = federation.writers
    for author, sender, term in ((bell, acme, "Anna Schmidt"), (acme, corp, "Omar Haddad")):
        id = author.call("remember", text=f"{term} called.", namespace="commons/calls")["id"]
        await_held(federation, id)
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

    wait(federation, lambda each: each.call("subject_requests")["requests"], [bell], "a request")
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
    item(tabs[-1], "Quillon").get_by_role("button").click()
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
    queries = hold_requests(page, "dashboard_graph")
    page.goto(f"{page.url.partition('#')[0]}#/graph?entity=Pump 7")
    held = next(queries)
    page.clock.run_for(2 * ERASURE_DEADLINE_MS)
    held.continue_()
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
    wait(federation, is_logged, [acme], "to log the read")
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
    wait(
        federation,
        lambda each: each.call("policy_action", id=action)["state"] == "done",
        [acme],
        "done",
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
    graphs = "graph?", "graph?mode=pattern&match=?a+uses+?b&"
    for view in ("search?", "search?q=seal&", "watch?q=seal&", *graphs, "namespaces?"):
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
    expect(page.locator(".notice", has_text="only the best 200")).to_have_count(0)

    visit(page, "watch?q=turbine blade")  # this watch begins with 201 matches
    expect_notice(page, "only the best 200 show a retraction")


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
    order = page.locator("article", has=page.get_by_text("Order 3", exact=True))
    order.get_by_text("Provenance").click()
    top = order.bounding_box()["y"]
    navigate(page, order.get_by_role("link", name="Lineage").click)
    remember("A newer order")
    for action in (page.go_back, page.reload):
        navigate(page, action)
        assert order.bounding_box()["y"] == pytest.approx(top, abs=2)
        expect(order.get_by_text("Trust chain")).to_be_visible()
    assert "Order" not in stored()

    newer = [{"text": f"Newer order {number}"} for number in range(110)]
    acme.call("remember_many", items=newer, namespace="acme/eu")
    navigate(page, page.reload)
    assert order.bounding_box()["y"] == pytest.approx(top, abs=2)

    visit(page, "health")
    entry = page.evaluate("navigation.currentEntry.key")
    with page.expect_response("**/api/dashboard_scan"):
        page.get_by_text("Scan again").click()
    settle(page)
    assert page.evaluate("navigation.currentEntry.key") == entry


def test_long_words_and_hebrew_fit_every_view_wide_and_narrow(page, federation):
    acme, own = federation["acme-1"], {"namespace": "acme/wide"}
    visit(page, "watch?q=Grundfos")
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

    check(page, has_hebrew=True)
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
        "graph?mode=pattern&match=Grundfos+manual+?page",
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


def test_a_pattern_lists_its_rows_and_draws_the_selected_rows_proof(page, federation):
    patterns = ["?pump installed_at ?site", "?pump uses ?seal", "?seal replaces|made_in+ ?origin"]
    expected = federation["acme-1"].call("kg_match", match=patterns, prefix=PLANT)
    visit(page, f"graph?prefix={PLANT}&entity=Nothing")
    navigate(page, page.get_by_role("link", name="Match a pattern").click)
    run_pattern(page, *patterns)
    expect(page.locator(".rows th")).to_have_text(["Proof", *expected["columns"]])
    cells = [cell for each in expected["rows"] for cell in each]
    expect(page.locator(".rows td:not(:first-child)")).to_have_text(cells)
    expect(page.locator(".rows h2")).to_contain_text(f"2 rows · digest {expected['digest'][:12]}")
    assert labels_of(page, "edges") == ["installed_at", "made_in", "replaces", "uses"]
    assert "Batch 2291\n?origin" in labels_of(page, "nodes")
    row(page, "made_in").get_by_role("button").click()
    expect(page.locator("aside")).to_contain_text("bell-1 in us-east")

    page.get_by_role("button", name="Row 2").click()
    expect(card(page, "Proof of row 2").locator("tbody tr")).to_have_count(3)
    assert labels_of(page, "edges") == ["installed_at", "replaces", "uses"]
    screenshot(page, "pattern")
    visit(page, "lineage")
    navigate(page, page.go_back)
    expect(page.get_by_role("button", pressed=True)).to_have_text("Row 2")

    run_pattern(page, "?pump installed_at ?site", Optional="?incident affected ?pump")
    expect(page.locator(".rows td:last-child")).to_have_text(["Incident 52", "none"])
    run_pattern(page, "?pump installed_at ?site", Without="?pump uses ?seal")
    expect(page.locator(".rows td:nth-child(2)")).to_have_text(["Pump 7"])
    run_pattern(page, '"Pump 7" instaled_at ?site', Optional="", Without="")
    expect(page.locator(".empty")).to_contain_text(re.compile(r"No rows.*match\[0\].*no link"))


def test_a_line_in_json_joins_patterns_or_gives_one_its_own_options(page):
    visit(page, f"graph?mode=pattern&prefix={PLANT}")
    run_pattern(page, '{"link": "?a carried|covers ?batch", "org": "bell"}')
    expect(page.locator(".rows td:nth-child(2)")).to_have_text(["Recall 14"])
    joined = '["?incident affected ?pump", "?incident caused_by ?seal"]'
    run_pattern(page, "?pump installed_at ?site", Without=joined)
    expect(page.locator(".rows td:nth-child(2)")).to_have_text(["Pump 9"])
    run_pattern(page, '{"link": ?a uses ?b}')
    expect(page.get_by_role("alert")).to_contain_text("is not valid JSON")


def test_a_warning_keeps_the_backticks_of_a_name(page):
    visit(page, f"graph?mode=pattern&prefix={PLANT}")
    run_pattern(page, '?a "is `near` to" ?b')
    expect_notice(page, "has the relation 'is `near` to'.")


def test_an_incomplete_match_gives_each_cause_once(page):
    def add_causes(route):
        answer = route.fetch().json()
        answer["matches"] |= {"complete": False, "incomplete_because": ["Outdated.", "Narrow."]}
        route.fulfill(json={**answer, "warnings": ["Outdated."]})

    page.route("**/api/dashboard_match", add_causes)
    visit(page, f"graph?mode=pattern&match=?a+uses+?b&prefix={PLANT}")
    expect_notice(page, "Outdated.")
    expect_notice(page, "lacks some of the links. Narrow.")


def test_a_proof_names_its_aliases_and_loses_erased_text(page, federation):
    acme, own = federation["acme-1"], {"namespace": "acme/barges"}
    acme.call("entity_register", name="Heron", aliases=["Heron Ltd"], **own)
    id = acme.call("link", subject="Ysolde", relation="works_at", object="Heron Ltd", **own)["id"]
    acme.call("link", subject="Heron", relation="based_in", object="Ghent", **own)
    visit(page, "graph?mode=pattern&prefix=acme/barges")
    run_pattern(page, "?who works_at ?firm", "?firm based_in ?city")
    page.get_by_role("button", name="Row 1").click()
    expect(page.locator(".alias")).to_contain_text("“Heron Ltd” means “Heron”")
    assert "Ysolde" in everything_in(page)
    acme.call("forget", ids=[id])
    poll(page, ERASURE_DEADLINE_MS)
    expect(page.locator(".empty")).to_contain_text("No rows")
    assert "Ysolde" not in everything_in(page)


def test_lineage_and_watch_show_the_marks_and_fields_that_search_shows(page, federation, write):
    acme, bell, _ = federation.writers
    shared = {"namespace": "commons/kilns"}
    visit(page, "watch?q=kiln glaze firing")
    source = write(acme, "remember", text="The thermocouple reads true.", **shared)
    fields = {"tags": ["batch-4"], "source": "logbook", "ttl_s": 86_400, "parents": [source]}
    id = write(acme, "remember", text="The kiln glaze firing went well.", **fields, **shared)
    link = write(
        acme, "link", subject="kiln", relation="fires", object="glaze", parents=[source], **shared
    )
    write(bell, "confirm", id=id)
    write(acme, "kg_invalidate", id=source, reason="It drifted")
    poll(page)

    entry = page.locator(
        ":is(td > div, article) > .entry", has=page.locator(".text", has_text="went well")
    )
    expect(entry).to_contain_text(
        re.compile("#batch-4Expires 2.*logbook.*rests on.*It drifted.*confirmed")
    )
    in_watch = entry.text_content()
    screenshot(page, "watch-fields")
    for route in ("search?prefix=commons/kilns", f"lineage?id={id}"):
        visit(page, route)
        assert entry.text_content() == in_watch
    assert "rests on a flawed source" in "".join(labels_of(page, "nodes"))
    screenshot(page, "lineage-fields")
    visit(page, f"lineage?id={link}")
    expect(row(page, "fires")).to_contain_text(re.compile("rests on.*It drifted"))


def test_a_hebrew_fact_runs_from_right_to_left_with_arrows(page, federation):
    parts = {"subject": "דני", "relation": "מנהל את", "object": "יוסי"}

    def check(triple):
        subject, object = (each.bounding_box()["x"] for each in triple.get_by_role("link").all())
        assert subject > object
        arrow = "(code) => getComputedStyle(code, '::after').content"
        assert triple.locator("code").evaluate(arrow) == '"←"'

    visit(page, f"watch?q={' '.join(parts.values())}")
    federation["acme-1"].call("link", namespace="acme/staff", **parts)
    poll(page)
    check(page.locator(".triple"))
    visit(page, "graph?prefix=acme/staff")
    page.get_by_role("button", name=parts["relation"]).click()
    expect(page.locator("aside .triple")).to_be_visible()
    check(page.locator("aside .triple"))
    screenshot(page, "hebrew")


def test_watch_keeps_its_events_when_the_same_topic_is_entered_again(page, federation):
    visit(page, "watch?q=sluice gate")
    federation["acme-1"].call("remember", text="The sluice gate is open.", namespace="acme/weirs")
    poll(page)
    navigate(page, lambda: page.get_by_label("Topic").press("Enter"))
    expect(item(page, "sluice gate is open")).to_have_count(1)


def test_an_open_graph_is_laid_out_again_during_an_import(page, federation):
    acme, own = federation["acme-1"], {"namespace": "acme/units"}
    links = [
        {"subject": f"Unit {number // 3}", "relation": "feeds", "object": f"Unit {number + 1}"}
        for number in range(90)
    ]
    acme.call("link_many", links=links[:2], **own)
    visit(page, "graph?prefix=acme/units")
    acme.call("link_many", links=links[2:], **own)
    poll(page)
    boxes = page.evaluate(f"{CYTOSCAPE}.nodes().map((node) => node.boundingBox())")

    def overlap(a, b):
        return a["x1"] < b["x2"] and b["x1"] < a["x2"] and a["y1"] < b["y2"] and b["y1"] < a["y2"]

    covered = [box for box in boxes if any(overlap(box, other) for other in boxes if other != box)]
    assert len(boxes) == 91
    assert len(covered) < len(boxes) / 3
    screenshot(page, "import")


def test_a_links_state_is_that_of_the_time_in_true_at(page, federation):
    interval = {"valid_from": "2020-01-01", "valid_until": "2022-01-01"}
    parts = {"subject": "Ida", "relation": "chairs", "object": "Board"}
    federation["acme-1"].call("link", namespace="acme/chairs", **parts, **interval)
    for mode in ("", "mode=pattern&match=?who+chairs+Board&"):
        visit(page, f"graph?{mode}prefix=acme/chairs")
        assert labels_of(page, "edges") == ["chairs\n(ended)"]
        visit(page, f"graph?{mode}prefix=acme/chairs&valid_at=2021-06-01")
        assert labels_of(page, "edges") == ["chairs"]
        expect(row(page, "chairs").locator(".badge")).to_have_count(0)


def test_the_slider_stops_at_a_dispute_and_no_stance_is_drawn_as_a_fact(page, federation, write):
    acme, bell, _ = federation.writers
    shared = {"namespace": "commons/dams"}
    id = write(acme, "link", subject="Dam", relation="holds", object="Lake", **shared)
    write(bell, "dispute", id=id, because="It was drained")
    write(acme, "kg_invalidate", id=id)
    visit(page, "graph?entity=Dam")
    page.get_by_role("slider").fill("2")  # before the link, the link, the dispute
    expect(row(page, "holds")).to_contain_text("It was drained")
    assert labels_of(page, "edges") == ["holds\n(disputed)"]

    other = write(acme, "link", subject="Dam", relation="feeds", object="Mill", **shared)
    write(bell, "confirm", id=other)
    visit(page, "graph?prefix=commons/dams")
    assert labels_of(page, "nodes") == ["Dam", "Mill"]
    expect(row(page, "feeds")).to_contain_text("confirmed")
    stances = card(page, "Disputes and confirmations").locator("tbody tr")
    expect(stances).to_have_text([re.compile("^dispute.*It was drained"), re.compile("^confirm")])
    visit(page, f"graph?entity={other}")  # it has no edge at all
    expect(stances).to_have_count(1)


def test_a_pending_write_shows_dates_and_no_encoded_field(page):
    visit(page, "governance")
    row(card(page, "Pending approvals"), "acme/reviewed").get_by_role("link").click()
    content = card(page, "Proposed change")
    expect(content).to_contain_text(re.compile(r"Expires \d{4}-\d\d-\d\d .* UTC"))
    expect(content).not_to_contain_text(re.compile("_ms|confidence", re.IGNORECASE))


def test_a_withdrawn_action_has_a_link(page, federation):
    acme = federation["acme-1"]
    id = acme.call("policy_propose", source='namespace = "commons/draft/*"\n')["id"]
    acme.call("policy_withdraw", id=id)
    visit(page, "governance")
    row(card(page, "Closed actions"), "commons/draft").get_by_role("link").click()
    expect(page.locator("h2 .badge")).to_have_text("withdrawn")


def test_search_shows_a_memorys_own_date_key_and_metadata_and_finds_its_id(page, federation):
    fields = {"created_at_ms": "2023-04-05", "key": "invoice-17", "metadata": {"total": 40}}
    id = federation["acme-1"].call(
        "remember", text="Rope was bought.", namespace="acme/old", **fields
    )["id"]
    for query in ("rope&prefix=acme/old", id, id[:12]):
        visit(page, f"search?q={query}")
        hit = page.locator("article").first
        expect(hit.locator(".entry")).to_contain_text('bought.Key invoice-17Metadata {"total":40}')
        expect(hit.locator(".byline")).to_contain_text("2023-04-05")
    expect(page.locator(".empty")).to_have_count(0)


def test_an_agent_shows_its_region_and_once_revoked_has_no_expiring_token(page, federation):
    acme = federation["acme-1"]
    grant = {"prefix": PLANT, "actions": ["recall"], "regions": ["eu-west"]}
    acme.call("agent_issue", name="visitor", capabilities=[grant])
    acme.call("token_create", agent="visitor", expires_in_s=86_400)
    visit(page, "agents?name=visitor")
    expect(row(page, "visitor")).to_contain_text("recall from eu-west")
    visit(page, "health")
    token = row(card(page, "Coming expiries"), "visitor")
    expect(token).to_have_count(1)
    acme.call("revoke", name="visitor", reason="retired")
    poll(page)
    expect(token).to_have_count(0)


def test_health_shows_the_doctors_advice_and_the_time_of_its_scan(page, federation):
    acme = federation["acme-1"]
    acme.call("remember", text="Drinks tea", namespace="acme/accounts", scope_id="odile")
    visit(page, "health")
    advice = [each.replace("`", "") for each in acme.call("doctor")["advice"]]
    assert "odile" in str(advice)
    expect(page.locator(".advice")).to_have_text(advice)
    expect(page.locator(".scan")).to_contain_text(re.compile("scanned at .* UTC"))

    scans = hold_requests(page, "dashboard_scan")
    page.get_by_text("Scan again").click()
    scan = next(scans)
    expect(page.locator("main > [aria-busy=false] .scan")).to_contain_text("Scanning")
    with page.expect_response("**/api/dashboard_findings"):  # a long scan delays no poll
        page.clock.fast_forward(POLL_MS)
    scan.continue_()
    settle(page)

    page.unroute_all()
    acme.call("subject_erase", term="odile")
    poll(page)
    expect(card(page, "Advice")).to_contain_text("hive backup")
    assert "odile" not in everything_in(page)


def test_reads_lists_all_ids_on_request_and_pages_both_ways(page, federation):
    acme, prefix = federation["acme-1"], "acme/records/lockers"
    visit(page, f"reads?prefix={prefix}")
    expect(page.locator(".empty")).to_have_text("No reads are recorded.")
    expect(page.locator(".notice", has_text="no read log")).to_have_count(0)

    items = [{"text": f"Locker {number}"} for number in range(8)]
    ids = acme.call("remember_many", items=items, namespace=prefix)["ids"]
    acme.call("show", id=ids[0])
    acme.call("list", prefix=prefix)
    wait(
        federation,
        lambda each: len(each.call("audit_log", prefix=prefix)["reads"]) == 2,
        [acme],
        "to log",
    )
    override_arguments(page, "audit_log", count=1)
    poll(page)
    page.get_by_role("button", name="3 more").click()
    expect(page.locator("tbody a")).to_have_count(8)
    for label, operation in (("Older", "show"), ("Newest", "list")):
        navigate(page, page.get_by_role("link", name=label).click)
        expect(page.locator("td:nth-child(4)")).to_have_text([operation])


def test_close_with_a_mistyped_home_fails_and_a_new_link_keeps_the_place(
    page, federation, tmp_path
):
    acme = federation["acme-1"]
    visit(page, "watch?q=anchor chain")
    acme.call("remember", text="The anchor chain is rusty.", namespace="acme/ships")
    mistake = Laptop(tmp_path / "acne-1").type("dashboard", "--close")
    assert mistake.exit_code != 0
    assert "is not a hive home" in mistake.stderr
    poll(page)
    expect(item(page, "anchor chain")).to_have_count(1)

    assert Laptop(acme.home).ask("dashboard", "--close") == {"closed": True}
    poll(page)
    expect(page.get_by_role("alert")).to_contain_text("continues where it was")
    navigate(page, lambda: page.goto(acme.call("dashboard_open")["url"]))
    expect(item(page, "anchor chain")).to_have_count(1)
    assert "token" not in page.url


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
    navigate(tab, lambda: tab.goto(newer))
    open_tab(tab, older).close()
    for _ in range(TOKEN_COUNT_MAX - 1):  # this revokes the older token, without a wait
        acme.call("dashboard_open")
    visit(tab, "peers")
    expect(tab.get_by_role("alert")).to_have_count(0)
    expect(row(tab, "bell-1")).to_have_count(1)


def test_health_peers_and_watch_follow_lost_partners_a_restart_and_their_return(page, federation):
    """One scenario, because each start of a node costs as much as several tests."""
    acme, bell, corp = federation.writers
    own = {"namespace": "acme/engines"}

    def at_risk():
        text = (
            page.locator(".stats .card", has_text="Writes at risk").locator("strong").inner_text()
        )
        return int(text.replace(",", ""))

    def state(name):
        return row(peers, name).locator(".badge").first

    def codes_of(operation):
        return {finding["code"] for finding in acme.call(operation)["findings"]}

    def await_finding(code):
        wait(federation, lambda _: code in codes_of("dashboard_findings"), [acme], code)

    visit(page, "health")
    peers, watch = open_tab(page, "peers"), open_tab(page, "watch?q=flywheel bearing")
    poll_until(page, row(card(page, "Replication lag"), PLANT), "3 of 3")
    poll_until(page, card(peers, "ap-south"), "corp-1.*connected")
    try:
        corp.terminate()
        bell.kill()
        corp.stop(PATIENCE_MS / 1_000)
        await_finding("alone")
        poll(page)
        assert {"alone", "nodes_absent"} <= finding_codes(page)
        poll_until_true(page, lambda: finding_codes(page) == codes_of("doctor"))
        expect(row(card(page, "Replication lag"), PLANT)).to_contain_text("1 of 3")
        expect(state("bell-1")).to_have_text("dead")
        # On a busy machine, the announcement of a shutdown can be lost.
        expect(state("corp-1")).to_have_text(re.compile("left|dead"))
        screenshot(page, "alone")

        before = at_risk()
        texts = "The flywheel bearing is worn.", "Lunch is at noon."
        ids = [acme.call("remember", text=text, **own)["id"] for text in texts]
        poll(page)
        assert at_risk() >= before + 2

        for id in ids:
            acme.call("forget", ids=[id])
        scanned = page.locator(".scan .muted").inner_text()
        acme.terminate()
        acme.stop(PATIENCE_MS / 1_000)
        poll(page)
        federation.start([acme])
        navigate(peers, lambda: peers.goto(acme.call("dashboard_open")["url"]))
        poll(page)
        for name in ("bell-1", "corp-1"):
            expect(state(name)).to_have_text("absent")
        expect(page.locator(".scan .muted")).not_to_have_text(scanned)
        expect(watch.locator("td:first-child .badge")).to_have_text(["retraction", "memory"])
        expect_notice(watch, "Not listed: 1 forget")
        screenshot(peers, "absent")
        watch.close()
        await_finding("nodes_absent")
        poll(page)
        assert "nodes_absent" in finding_codes(page)
    finally:
        federation.start([member for member in federation if not member.pid])
        await_connected(federation)
    outages = {"alone", "nodes_absent", "catching_up"}
    poll_until_true(page, lambda: not outages & finding_codes(page))
    poll_until(page, state("bell-1"), "alive")


def test_another_nodes_agents_do_not_push_this_nodes_off_the_page(page, federation):
    """It adds a node for good, so it follows the tests that count the holders."""
    acme = federation["acme-1"]
    second = Member("acme", "acme-2", acme.region, federation.folder / "acme-2")
    rights = [{"prefix": "acme/desk", "actions": ["issue_agent", "recall"]}]
    invite = acme.call("invite", name=second.name, region=second.region, capabilities=rights)
    join(second.home, invite["invite"], listen=free_addresses(1)[0])
    federation.members.append(second)
    federation.start([second])
    grant = {"prefix": "acme/desk", "actions": ["recall"]}
    items = [{"name": f"aide-{number}", "capabilities": [grant]} for number in range(3)]
    second.call("agent_issue_many", items=items)
    wait(
        federation,
        lambda each: each.call("agents", prefix="aide-2")["other_agents"],
        [acme],
        "to list",
    )

    override_arguments(page, "agents", limit=2)
    visit(page, "agents")
    own, others = card(page, "Agents of this node"), card(page, "Agents of other nodes")
    expect(row(own, "maintenance")).to_have_count(1)
    expect(row(others, "aide-0")).to_contain_text("acme-2")
    navigate(page, others.get_by_text("Next page").click)
    expect(row(others, "aide-2")).to_have_count(1)
    expect(row(own, "maintenance")).to_have_count(1)
    second.terminate()


def test_a_narrow_dark_screen_does_not_scroll_sideways(page):
    page.set_viewport_size({"width": 400, "height": 800})
    page.emulate_media(color_scheme="dark")
    visit(page, "graph?entity=Pump+7")
    expect(page.locator("output")).to_contain_text("digest")
    assert page.evaluate("document.documentElement.scrollWidth") == 400
    screenshot(page, "narrow")
