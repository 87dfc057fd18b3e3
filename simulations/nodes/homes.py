"""What an operator does to a stopped machine: restore a lost disk, or move to a new federation."""

from __future__ import annotations

import shutil
from collections.abc import Awaitable, Callable
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from typing import cast

import trio

from hive.api.admin.moving import Survey
from hive.errors import StateError
from hive.memory.namespaces import COMMONS
from hive.moving.plan import Offer, Plan
from hive.moving.switch import Switch
from hive.moving.transfer import transfer
from hive.node.config import NodeConfig
from hive.node.home import FILE_META, PLACE_META, Home, first_settings, initialise
from hive.node.inventory.restoring import stage_backup, swap_in_staged
from hive.node.issuer.enrolment import join
from hive.protocol.ports import PutMeta
from hive.trust.capability import ALL_ACTIONS

from .disk import SimulatedHome
from .machine import Machine
from .operators import org_join


def backup_folder(machine: Machine) -> Path:
    return machine.home.path.with_name(f"{machine.name}-offsite")


async def back_up(machine: Machine) -> None:
    """`hive backup` and `hive keys backup`. It replaces the machine's last backup."""
    folder = backup_folder(machine)
    shutil.rmtree(folder, ignore_errors=True)
    await machine.call("backup", None, {"path": str(folder / "data")})
    shutil.copytree(machine.home.keys, folder / "keys")
    shutil.copy(machine.home.config_file, folder)


async def restore_in_place(machine: Machine) -> None:
    """`hive down` and `hive restore`. The operator then deletes the previous store."""
    await machine.stop()
    stage_backup(machine.home.path, backup_folder(machine) / "data", lambda message: None)
    if previous := swap_in_staged(machine.home.path):
        shutil.rmtree(previous)


async def restore_original(machine: Machine) -> None:
    """`restore_in_place`, but the restore knows that the replaced store was not itself a copy."""
    await machine.stop()
    mark_as_original(machine)
    await restore_in_place(machine)


def mark_as_original(machine: Machine) -> None:
    """Gives a stopped node's store the marks of its real folder, which `hive restore` reads."""
    with machine.home.open_store(NodeConfig()) as store:
        store.apply(Home(machine.home.path).marks())


def mark_as_moved(machine: Machine, *, is_same_file: bool) -> None:
    """Makes a stopped node's store look like a copy, or like a volume that is mounted anew."""
    file_mark = machine.home.file_mark() if is_same_file else b"another file"
    with machine.home.open_store(NodeConfig()) as store:
        store.apply([PutMeta(PLACE_META, b"another place"), PutMeta(FILE_META, file_mark)])


async def lose_disk(machine: Machine) -> None:
    """Destroys the home, then runs `hive keys recover` and `hive restore`. The node stays down."""
    await machine.crash()
    folder, home = backup_folder(machine), machine.home
    home.restore({})
    shutil.copytree(folder / "keys", home.keys)
    shutil.copy(folder / home.config_file.name, home.path)
    stage_backup(home.path, folder / "data", lambda message: None)
    swap_in_staged(home.path)


async def found_and_move(machine: Machine) -> None:
    """`hive init --move --up`."""
    survey = await survey_for_move(machine)
    org = survey["org"]
    rights = tuple((name, ALL_ACTIONS) for name in (org, COMMONS))

    async def found(path: Path, agent: str) -> None:
        initialise(
            path,
            name=machine.name,
            org_name=org,
            agent_name=agent,
            region=survey["region"],
            listen=machine.listen,
        )

    await _move(machine, Offer("", org, "", (), rights, (COMMONS,), is_new_org=True), survey, found)


async def follow(first: Machine, machine: Machine, role: str = "writer") -> None:
    """`hive invite --region` with `--writer` or `--standby`, and `hive join --move --up`."""
    survey = await survey_for_move(machine)
    arguments = {"name": machine.name, "region": survey["region"], role: True}
    text = (await first.call("invite", None, arguments))["invite"]

    async def enrol(path: Path, agent: str) -> None:
        run = partial(
            join, path, text, agent_name=agent, listen=machine.listen, run=trio.from_thread.run
        )
        await trio.to_thread.run_sync(run)

    await _move(machine, Offer.of(text), survey, enrol)


async def join_and_move(founder: Machine, machine: Machine, text: str) -> None:
    """`hive join --move --up` with an organisation's invite, and `hive org approve`."""
    offer = Offer.of(text)

    async def enrol(path: Path, agent: str) -> None:
        attempt = org_join(machine, text, path)
        await attempt.ask()
        approval = {"name": offer.org, "fingerprint": attempt.fingerprint}
        await founder.call("org_approve", None, approval)
        attempt.finish(await attempt.ask())

    await _move(machine, offer, await survey_for_move(machine), enrol)


async def survey_for_move(machine: Machine) -> Survey:
    """On a restored or reverted home, the operator follows the hint of the refusal."""
    await machine.stop()
    try:
        return cast("Survey", await machine.call_stopped("move_survey", None, {}))
    except StateError as error:
        if "hive confirm-revocations" not in error.hint:
            raise
    await machine.call_stopped("confirm_revocations", None, {})
    return cast("Survey", await machine.call_stopped("move_survey", None, {}))


async def _move(
    machine: Machine, offer: Offer, survey: Survey, enrol: Callable[[Path, str], Awaitable[None]]
) -> None:
    home, switch = machine.home, Switch(machine.home.path)
    switch.old, switch.new = home, SimulatedHome(switch.new.path, home.environment)
    agent = home.settings().agent
    plan = Plan(offer, survey, offer.default_prefix(""), agent)
    network = first_settings(machine.name, agent, machine.listen, "", ())
    with machine.command():
        if not switch.new.exists:  # otherwise an earlier attempt has joined
            switch.folder.mkdir()
            await enrol(switch.new.path, agent)
            _mark_place(switch.new)
        await transfer(switch, plan, network, None, lambda total: nullcontext(lambda count: None))
    switch.finish()
    _mark_place(home)
    await machine.start()


def _mark_place(home: SimulatedHome) -> None:
    """A simulated home's place is its name, whereas a real store keeps its inode in a rename."""
    with home.open_store(NodeConfig()) as store:
        store.apply([PutMeta(PLACE_META, home.place())])
