"""One owner holds an embedded store for all clients of a process, and touches no other folder."""

import asyncio
import gc
import os
import shutil
import signal
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import psutil
import pytest

from hive import (
    AsyncClient,
    HiveError,
    NotFound,
    NotPermitted,
    StateError,
    StoreError,
    connect,
    initialise,
)
from hive.client import owner
from hive.custody.passphrase import from_text
from hive.node.home import Home
from hive.store.lock import LOCK_FILE, StoreInUse, StoreLock
from tests.client.helpers import run_program, texts_in
from tests.support.node.node_world import PATIENCE_S, eventually


@pytest.fixture
def home(tmp_path):
    return initialise(tmp_path / "home", listen="127.0.0.1:0").path


def is_free(home):
    try:
        StoreLock(home / "store").release()
    except StoreInUse:
        return False
    return True


def await_closed(home):
    eventually(lambda: not (home / "store" / LOCK_FILE).read_bytes(), "the store closes")
    eventually(lambda: is_free(home), "the store is free")


def files_in(folder):
    return {path: path.is_file() and path.read_bytes() for path in folder.rglob("*")}


# Sharing.


def test_clients_share_the_store_with_their_own_rights_until_the_last_closes(home, tmp_path):
    (tmp_path / "link").symlink_to(home)
    operator = connect(home)
    with connect(tmp_path / "link", agent="") as agent:
        made = agent.remember("otters hold hands")
        assert operator.get(made["id"])["text"] == "otters hold hands"
        assert operator.status()
        with pytest.raises(NotPermitted):
            agent.status()
        operator.close()
        operator.close()
        with pytest.raises(StateError, match="closed"):
            operator.list()
        assert agent.list()["memories"]
        assert not is_free(home)
    assert is_free(home)


@pytest.mark.integration
def test_threads_open_and_close_one_home_at_once_and_leak_nothing(home):
    def visit(number):
        with connect(home) as hive:
            hive.remember(str(number))

    visit(0)
    gc.collect()
    before = psutil.Process().num_fds()
    with ThreadPoolExecutor(3) as threads:
        list(threads.map(visit, range(1, 10)))
    assert texts_in(home) == list("0123456789")
    assert psutil.Process().num_fds() <= before


@pytest.mark.integration
def test_an_open_store_still_needs_its_passphrase(tmp_path):
    home = initialise(tmp_path / "home", passphrase=from_text("correct horse")).path
    with connect(home, from_text("correct horse")) as first:
        for wrong in (None, from_text("battery staple")):
            with pytest.raises(HiveError, match="passphrase"):
                connect(home, wrong)
        connect(home, from_text("correct horse")).close()
        assert first.status()
    assert is_free(home)


# The end of a lease.


def test_a_dropped_client_frees_the_store_also_after_an_error(home):
    def page(text):
        hive = connect(home)
        hive.remember(text)
        try:
            hive.get("0" * 64)
        except NotFound:
            return

    gc.disable()
    try:
        page("first")
        page("second")
        await_closed(home)
    finally:
        gc.enable()
    assert texts_in(home) == ["first", "second"]


def test_a_watch_keeps_its_dropped_client_open(home):
    watch = connect(home).watch()
    connect(home).remember("news")
    assert next(watch)["text"] == "news"
    del watch
    gc.collect()
    await_closed(home)


@pytest.fixture
def opening(monkeypatch):
    """Pauses each opening once it has the store's lock."""
    events = SimpleNamespace(has_lock=threading.Event(), may_go_on=threading.Event())
    open_store = Home.open_store

    def paused(*arguments):
        store = open_store(*arguments)
        events.has_lock.set()
        assert events.may_go_on.wait(PATIENCE_S)
        return store

    monkeypatch.setattr(Home, "open_store", paused)
    return events


@pytest.mark.parametrize("ending", ["aclose", "cancelled aclose", "dropped", "async with"])
def test_a_cancelled_opening_does_not_keep_the_store(home, opening, ending):
    async def cancel(call):
        task = asyncio.ensure_future(call)
        await asyncio.sleep(0)  # the next line may not yield, and a task must start to do anything
        await asyncio.to_thread(opening.has_lock.wait, PATIENCE_S)
        task.cancel()
        await asyncio.wait([task])
        assert task.cancelled()

    async def main():
        hive = AsyncClient(home)
        await cancel(hive.__aenter__() if ending == "async with" else hive.list())
        if ending == "cancelled aclose":
            await cancel(hive.aclose())
        opening.may_go_on.set()
        if ending == "aclose":
            await hive.aclose()
            assert is_free(home)
        return None if ending == "dropped" else hive

    kept = asyncio.run(main())
    gc.collect()
    await_closed(home)
    assert (kept is None) == (ending == "dropped")


def test_an_interrupted_connect_does_not_keep_the_store(home, opening):
    def interrupt():
        assert opening.has_lock.wait(PATIENCE_S)
        signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)

    previous = signal.signal(signal.SIGUSR1, signal.default_int_handler)
    try:
        with ThreadPoolExecutor(1) as threads:
            threads.submit(interrupt)
            with pytest.raises(KeyboardInterrupt):
                connect(home)
    finally:
        signal.signal(signal.SIGUSR1, previous)
        opening.may_go_on.set()
    await_closed(home)


def test_a_failed_opening_is_tried_again_by_the_next_call(home):
    hive = AsyncClient(home)
    lock = StoreLock(home / "store")
    with pytest.raises(StoreInUse):
        asyncio.run(hive.list())
    lock.release()
    assert asyncio.run(hive.list())["memories"] == []
    asyncio.run(hive.aclose())


def test_a_node_that_fails_is_reported_and_a_new_client_starts_another(home):
    async def fail():
        raise OSError("the disk caught fire")

    hive = connect(home)
    held = owner._OWNERS[str(home.resolve())]
    held._post(held._api.node.nursery.start_soon, fail)
    eventually(lambda: held.failure, "the node ends")
    with pytest.raises(StateError, match="caught fire"):
        hive.list()
    assert texts_in(home) == []
    with pytest.raises(OSError, match="caught fire"):
        hive.close()


def test_a_finaliser_in_the_nodes_thread_does_not_deadlock(home):
    errors = []

    def finalise():
        with pytest.raises(StateError, match="finaliser") as caught:
            hive.list()
        errors.append(caught.value)
        hive.close()

    hive = connect(home)
    owner._OWNERS[str(home.resolve())]._post(finalise)
    await_closed(home)
    assert errors


def test_green_threads_are_refused_with_the_remedy(home, monkeypatch):
    patcher = SimpleNamespace(is_module_patched=lambda name: name == "threading")
    monkeypatch.setitem(sys.modules, "gevent.monkey", patcher)
    with pytest.raises(StateError, match=r"(?s)gevent.*`hive up`"):
        connect(home)


# Other processes.


@pytest.mark.integration
def test_a_forked_helper_does_not_keep_a_dead_programs_lock(home):
    source = """
        import signal
        from hive import connect

        hive = connect(HOME)
        hive.remember("the kiln is at stage two")
        has_started, say = os.pipe()
        if (helper := os.fork()) == 0:
            os.close(1), os.close(2), os.close(say)
            signal.alarm(300)
            signal.pause()
        os.close(say)
        os.read(has_started, 1)
        tell("helper", helper)
        signal.raise_signal(signal.SIGTERM)
    """
    helper = run_program(source, -signal.SIGTERM, HOME=str(home))["helper"]
    try:
        assert texts_in(home) == ["the kiln is at stage two"]
    finally:
        os.kill(helper, signal.SIGKILL)


@pytest.mark.integration
def test_a_child_opens_a_home_that_was_closed_before_the_fork_and_closes_it_at_exit(home):
    source = """
        import multiprocessing
        from hive import connect

        def child():
            global hive
            hive = connect(HOME)
            hive.remember("by the child")

        with connect(HOME) as hive:
            hive.remember("by the parent")
        process = multiprocessing.get_context("fork").Process(target=child)
        process.start()
        process.join()
        sys.exit(process.exitcode)
    """
    run_program(source, HOME=str(home))
    assert (home / "store" / LOCK_FILE).read_bytes() == b""
    assert texts_in(home) == ["by the child", "by the parent"]


@pytest.mark.integration
def test_an_exit_handler_can_be_the_first_to_use_hive(home):
    source = """
        import atexit

        @atexit.register
        def save():
            global hive
            from hive import connect

            hive = connect(HOME)
            hive.remember("otters hold hands")
            hive.forget([hive.remember("a secret of the zebras")["id"]])
            tell("hits", len(hive.recall("otters")["hits"]))
    """
    assert run_program(source, HOME=str(home)) == {"hits": 1, "stderr": ""}
    assert (home / "store" / LOCK_FILE).read_bytes() == b""
    assert b"zebras" not in (home / "store/data.mdb").read_bytes()


@pytest.mark.integration
def test_the_traceback_of_a_second_worker_names_the_remedy(home):
    with connect(home):
        told = run_program("import hive; hive.connect(HOME)", 1, HOME=str(home))
    assert told["stderr"].splitlines()[-1].startswith("hint: ")
    assert "`hive up`" in told["stderr"]


# Paths.


@pytest.mark.integration
def test_a_relative_home_keeps_its_meaning_in_another_folder(tmp_path, monkeypatch):
    for project in ("dairy", "mill"):
        (tmp_path / project).mkdir()
        monkeypatch.chdir(tmp_path / project)
        assert initialise("memory").path == tmp_path / project / "memory"
    before = files_in(tmp_path / "dairy")
    not_yet_opened = AsyncClient("memory")
    with connect("memory") as hive:
        made = hive.remember("entered by mistake")
        monkeypatch.chdir(tmp_path / "dairy")
        hive.forget([made["id"]])
    asyncio.run(not_yet_opened.remember("the mill opens at six"))
    asyncio.run(not_yet_opened.aclose())
    assert files_in(tmp_path / "dairy") == before
    assert texts_in(tmp_path / "mill/memory") == ["the mill opens at six"]
    assert not [data for data in files_in(tmp_path).values() if data and bytes(tmp_path) in data]


@pytest.mark.integration
@pytest.mark.parametrize("fate", ["deleted", "moved", "replaced", "relinked"])
def test_a_home_that_goes_away_gives_an_error_and_no_other_folder_is_touched(tmp_path, fate):
    place = tmp_path / "place"
    first = initialise(tmp_path / "first").path
    other = initialise(tmp_path / "other").path
    with connect(other) as hive:
        hive.remember("the dairy opens at six")
        hive.recall("dairy")
    place.symlink_to(first) if fate == "relinked" else first.rename(place)
    with connect(place) as hive:
        hive.link(subject="mill", relation="opens_at", object="six")
        made = hive.remember("entered by mistake")
        assert hive.recall("mistake")["hits"]
        hive.forget([made["id"]])
        shutil.rmtree(place) if fate == "deleted" else place.rename(tmp_path / "aside")
        if fate == "replaced":
            other.rename(place)
        elif fate == "relinked":
            place.symlink_to(other)
        before = files_in(place)
        for call in (hive.list, hive.compact, lambda: hive.remember("lost")):
            with pytest.raises(StoreError, match="deleted, moved or replaced") as caught:
                call()
            assert not caught.value.is_retryable
    assert (files_in(place), place.exists()) == (before, bool(before))
    if fate != "deleted":
        assert texts_in(tmp_path / "aside") == []
        assert b"by mistake" not in (tmp_path / "aside/store/data.mdb").read_bytes()


def test_a_new_client_gets_the_home_that_is_there_now(home):
    with connect(home) as old:
        old.remember("in the first home")
        shutil.rmtree(home)
        initialise(home)
        with connect(home) as new:
            new.remember("in the second home")
            with pytest.raises(StoreError, match="replaced"):
                old.remember("nowhere")
    assert texts_in(home) == ["in the second home"]


@pytest.mark.integration
def test_a_home_that_becomes_read_only_refuses_writes_and_loses_nothing(home):
    prefix = ["setpriv", "--bounding-set=-dac_override"] if os.geteuid() == 0 else []
    if prefix and (not shutil.which("setpriv") or subprocess.run([*prefix, "true"]).returncode):
        pytest.skip("root needs setpriv to give up overriding permissions")
    source = """
        import subprocess
        from hive import connect

        with connect(HOME) as hive:
            made = hive.remember("kept")
            subprocess.run(["chmod", "-R", "a-w", HOME], check=True)
            tell("writes", [outcome(hive.remember, "refused"), outcome(hive.forget, [made["id"]])])
            tell("read", hive.get(made["id"])["text"])
            tell("recall", outcome(hive.recall, "kept"))
    """
    try:
        told = run_program(source, prefix=prefix, HOME=str(home))
    finally:
        subprocess.run(["chmod", "-R", "u+w", home], check=True)
    assert all("this home is read-only" in said for said in told["writes"])
    assert told["read"] == "kept"
    assert told["recall"] == "ok" or "permission" in told["recall"].lower()
    assert texts_in(home) == ["kept"]
