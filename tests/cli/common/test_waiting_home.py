import trio

from cli.common.waiting_home import WaitingHome
from hive.node.home import Home
from hive.store.lock import StoreInUse


def test_a_start_waits_for_a_command_that_has_the_store(tmp_path, monkeypatch):
    outcomes = [StoreInUse("in use by `hive status`")] * 3

    def open_store(*_):
        if outcomes:
            raise outcomes.pop()
        return "opened"

    monkeypatch.setattr(Home, "open_store", open_store)
    assert trio.run(trio.to_thread.run_sync, WaitingHome(tmp_path).open_store, None) == "opened"
