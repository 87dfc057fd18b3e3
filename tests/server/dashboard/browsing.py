"""Drives the dashboard in headless Chromium, whose clock stands still until a test advances it."""

import os
import re
import shutil
import time
from pathlib import Path

from playwright.sync_api import expect

CHROMIUM = shutil.which("chromium") or shutil.which("chromium-browser")
DISABLED_FEATURES = [
    # Even a headless window renders its address bar as web pages, again after each navigation.
    *("WebUIOmniboxPopup", "WebUIOmniboxAimPopup", "WebUIOmniboxFullPopup", "WebUIReloadButton"),
    *("InitialWebUI", "PreloadTopChromeWebUI", "SpareRendererForSitePerProcess", "RenderDocument"),
    # The flag replaces Playwright's own, which has these.
    *("AimEnabled", "AvoidUnnecessaryBeforeUnloadCheckSync", "DestroyProfileOnBrowserClose"),
    *("HttpsUpgrades", "LensOverlay", "MediaRouter", "NetworkTimeServiceQuerying"),
    *("OptimizationHints", "PaintHolding", "PreconnectToSearch"),
]
FLAGS = [
    f"--disable-features={','.join(DISABLED_FEATURES)}",
    "--process-per-site",  # a second tab then needs no new process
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


def settle(page):
    """Waits until the page has no request in flight."""
    expect(page.locator("main[aria-busy=false]:not(:has([aria-busy=true]))")).to_have_count(1)


def navigate(page, action):
    """Runs an action that opens a view, and waits for that view."""
    page.evaluate("document.querySelector('main')?.setAttribute('aria-busy', 'true')")
    action()
    settle(page)


def visit(page, route):
    url = f"{page.url.partition('#')[0]}#/{route}"
    navigate(page, page.reload if url == page.url else lambda: page.goto(url))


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


def poll_until_true(page, is_done):
    """For a change that the node itself learns of only after a while."""
    give_up_at = time.perf_counter() + PATIENCE_MS / 1_000
    while not is_done():
        assert time.perf_counter() < give_up_at, page.locator("body").inner_text()
        time.sleep(0.5)
        poll(page)


def poll_until(page, locator, pattern):
    poll_until_true(page, lambda: re.search(pattern, "".join(locator.all_text_contents())))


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


def override_arguments(page, operation, **arguments):
    """Changes the page's calls of an operation, so that a few items fill a page."""

    def send(route):
        route.continue_(post_data={**route.request.post_data_json, **arguments})

    page.route(f"**/api/{operation}", send)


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


def item(page, text):
    """The row of a memory. Other rows may quote it in their marks."""
    return page.locator("tbody tr", has=page.locator(".text", has_text=text))


def card(page, title):
    return page.locator(f"section:has(> h2:text-is('{title}'))")


def expect_notice(page, text):
    """A busy node may add other notices."""
    expect(page.locator(".notice", has_text=text)).to_have_count(1)


def screenshot(page, name):
    if folder := os.environ.get("DASHBOARD_SCREENSHOTS"):
        page.clock.run_for(500)  # the canvas sharpens its labels over several frames
        page.screenshot(path=Path(folder, f"{name}.png"))
