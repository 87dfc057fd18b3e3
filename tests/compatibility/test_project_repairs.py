"""The upgrade notes' repairs for shared projects and for a person's own machines."""

import os
import pty
import re
import shutil
import subprocess

import pytest

from hive.node.projects.repositories import repository_of
from tests.compatibility.installation import from_0_8, from_0_9
from tests.compatibility.outbox_states import succeeds
from tests.compatibility.release import eventually
from tests.support.forking import forking_hive

pytestmark = [pytest.mark.slow, pytest.mark.release]

LAPTOP = "init --upgraded --outbox"


class Project:
    """One repository, which all homes use."""

    def __init__(self, site, name):
        self.site = site
        self.name = name
        site.repository(name)

    def share(self, home, arguments=""):
        return self.site.run(f"mcp share {arguments}", home, cwd=self.name)

    def namespace(self, home):
        return self.share(home)["namespace"]

    def store(self, home, text, **arguments):
        arguments |= {"text": text, "namespace": self.namespace(home), "queue": False}
        return succeeds(self.site.call, home, "remember", **arguments)["id"]

    def share_with_bob(self):
        addresses = self.site.addresses
        made = self.share("ann", f"bob --as ann --listen {addresses['ann']} --yes")
        accept = f"{made['invite']} --listen {addresses['bob']} --yes"
        if not made["is_member"]:
            asked = self.share("bob", f"{accept} --no-wait")
            self.site.run(f"org approve bob --fingerprint {asked['fingerprint']}")
        self.share("bob", accept)
        return made["namespace"]

    def read(self, home, operation, **arguments):
        """Reads as a host in the repository does."""
        repository = repository_of(str(self.site.folder / self.name)).as_argument()
        project = self.site.call(home, "project", repository=repository)
        arguments |= {"prefix": project["personal"], "project": project["name"]}
        return self.site.call(home, operation, **arguments)

    def seen(self, home):
        return sorted(memory["text"] for memory in self.read(home, "list")["memories"])


@pytest.fixture
def shop(site):
    for home in ("ann", "bob"):
        site.create(home, LAPTOP)
    return Project(site, "shop")


def confirm_at_prompt(site, line):
    keyboard, terminal = pty.openpty()
    try:
        os.write(keyboard, b"y\n")
        command = [forking_hive(site.build.path), *line.split(), "--home", site.home("ann")]
        subprocess.run(command, stdin=terminal, stderr=terminal, check=True, timeout=300)
    finally:
        os.close(keyboard)
        os.close(terminal)


@from_0_8
def test_what_the_forget_after_a_stop_erased_is_rescued_and_a_later_one_keeps_it(site, shop):
    """It runs with `--yes` in shop, at its prompt in blog, and after the upgrade in wiki."""

    def history(project, home="ann"):
        return {
            version["text"] for version in site.run(f"history {ids[project]}", home)["memories"]
        }

    def forget(project):
        return f"forget --namespace {shared[project]} --org home"

    blog = Project(site, "blog")
    wiki = Project(site, "wiki")
    ids = {}
    shared = {}
    for project in (shop, blog, wiki):
        first = project.store("ann", "First")
        ids[project] = site.call("ann", "update", id=first, text="Second")["id"]
        shared[project] = project.share_with_bob()
    site.run("backup monday")
    site.run_with_passphrase("keys backup ann.keys")
    for project in shared:
        project.share("ann", "--undo")
    site.run(f"{forget(shop)} --yes")
    confirm_at_prompt(site, forget(blog))

    site.install()
    assert "First" not in history(shop)
    assert blog.seen("ann") == []
    site.run("restore monday", "rescue")
    site.run_with_passphrase("keys recover ann.keys", "rescue")
    assert history(shop, "rescue") == {"First", "Second"}
    site.run(f"export -n {shared[blog]} -o rescued.jsonl", "rescue")
    site.run(f"import rescued.jsonl -n {blog.namespace('ann')}")
    assert blog.seen("ann") == ["Second"]

    eventually(lambda: wiki.seen("bob") == ["Second"])
    confirm_at_prompt(site, forget(wiki))
    eventually(lambda: wiki.seen("bob") == [])
    assert history(wiki) >= {"First", "Second"}
    assert wiki.seen("ann") == ["Second"]


@from_0_8
def test_disputes_and_links_return_after_a_second_invite(site, shop):
    def links(home):
        return shop.read(home, "kg_query", entity="cart")["links"]

    first = shop.share_with_bob()
    rule = shop.store("bob", "Reset the database")
    site.run(f"kg link cart uses redis -n {first}", "bob")
    eventually(site.texts)
    site.run(f"dispute {rule} --because 'deletes production'")
    shop.share("ann", "--undo")
    second = shop.share_with_bob()
    (copy,) = eventually(lambda: site.memories("ann", second))
    assert not copy.get("disputed_by")

    site.install()
    (copy,) = shop.read("ann", "list")["memories"]
    assert "deletes production" in str(copy["disputed_by"])
    assert not links("ann")
    shop.share("bob", f"--namespace {second} --yes")
    eventually(lambda: len(links("ann")) == len(links("bob")) == 1)


@from_0_8
def test_people_who_accepted_each_others_invites_are_told_the_remedy(site, shop):
    shop.share_with_bob()
    blog = Project(site, "blog")
    hers = blog.share("ann", "bob --yes")
    his = blog.share("bob", "home --yes")
    succeeds(site.call, "ann", "org_approve", name="home", fingerprint=his["fingerprint"])
    blog.share("bob", f"{hers['invite']} --yes")
    blog.share("ann", f"{his['invite']} --yes")
    assert blog.namespace("ann") != blog.namespace("bob")

    site.install()
    for home in ("ann", "bob"):
        blog.store(home, f"By {home}")
    notice = eventually(lambda: blog.share("ann")["stall"])
    blog.share("bob", re.search("Ask bob to run `hive mcp share (.*?)`", notice)[1] + " --yes")
    eventually(lambda: blog.seen("ann") == blog.seen("bob") == ["By ann", "By bob"])


@from_0_8
def test_a_promoted_second_machine_and_the_first_see_each_others_memories(site):
    shop = Project(site, "shop")
    for home in ("ann", "desk"):
        site.create(home, LAPTOP)
        shop.store(home, f"By {home}")
    invite = site.run("invite desk --writer")["invite"]
    site.stop("desk")
    site.run(f"join {invite} --move --yes --listen {site.addresses['desk']}", "desk")
    site.up("desk")

    site.install()
    assert shop.seen("ann") == ["By ann"]
    site.promote("desk")
    shop.store("desk", "Later")
    eventually(lambda: shop.seen("ann") == shop.seen("desk") == ["By ann", "By desk", "Later"])


@from_0_9
def test_what_a_machine_out_of_contact_stored_privately_is_taken_back(site, shop):
    shop.store("ann", "Public")
    site.add_standby("desk")
    site.stop("ann")
    shop.store("desk", "Private")
    site.stop("desk")
    site.up("ann")
    shop.share_with_bob()
    site.up("desk")
    eventually(lambda: "Private" in shop.seen("bob"))

    site.install()
    listed = site.run(f"list --namespace {shop.namespace('ann')} --org home")["memories"]
    (id,) = [memory["id"] for memory in listed if memory["text"] == "Private"]
    site.run(f"forget {id}")
    shop.store("desk", "Later")
    eventually(lambda: all(shop.seen(home) == ["Later", "Public"] for home in site.running))


def copy_diary_to_a_new_laptop(site):
    """The diary has no origin, and hive is off in it on the first laptop."""
    site.repository("diary", has_origin=False)
    site.run("mcp off", cwd="diary")
    site.add_standby("new")
    shutil.copytree(site.folder / "diary", site.folder / "copy/diary")


def capture_in_diary(site, text):
    """Makes the calls of the hook that ends a conversation, and returns the stored ids."""
    repository = repository_of(str(site.folder / "copy/diary")).as_argument()
    project = site.call("new", "project", repository=repository)["name"]
    message = {"text": text, "kind": "message", "tags": ["user"]}
    return site.call("new", "capture", items=[message], project=project)["ids"]


@from_0_9
def test_a_repository_without_an_origin_is_turned_off_again_on_a_new_laptop(site):
    site.create("ann", LAPTOP)
    copy_diary_to_a_new_laptop(site)
    site.run("retire laptop --yes", "new")
    site.stop("ann")
    assert capture_in_diary(site, "Dear diary")

    site.install()
    site.run("mcp off", "new", cwd="copy/diary")
    (message,) = site.run("list --kind message", "new")["memories"]
    site.run(f"forget {message['id']}", "new")
    assert not capture_in_diary(site, "Another day")
    assert site.texts("new") == []
