"""Set-up files, and operators who apply them to simulated machines."""

from functools import partial

import trio

from hive.apply import joining
from hive.apply.reading import read_files
from hive.apply.runner import Options, Runner
from hive.apply.steps import Status
from simulations.nodes import operators

FEDERATION = "f" * 64
IDS = {"acme": "a" * 64, "bell": "b" * 64, "corp": "c" * 64, "dale": "d" * 64}


def file_text(top="", *, revision=1, federation=FEDERATION, ids=IDS, address="h:1", **members):
    """`members` gives each one's further lines. The first is the sponsor of the others."""
    members = members or dict.fromkeys(("acme", "bell", "corp"), "")
    founder = next(iter(members))
    text = f'format = 1\nrevision = {revision}\nfederation = "{federation}"\n{top}\n'
    for name, lines in members.items():
        role = f'address = "{address}"' if name == founder else f'invited_by = "{founder}"'
        text += f'[members.{name}]\nid = "{ids[name]}"\n{role}\n{lines}\n'
    return text


def read(folder, text, **other_files):
    for name, content in other_files.items():
        (folder / f"{name}.toml").write_text(content)
    (folder / "federation.toml").write_text(text)
    return read_files([folder / "federation.toml"])


def unsettled(steps):
    """The status of each subject that does not hold."""
    settled = Status.HOLDS, Status.UNLISTED
    return {step.subject: step.status for step in steps if step.status not in settled}


def step_of(steps, subject):
    (step,) = (step for step in steps if step.subject == subject)
    return step


class Killed(BaseException):
    pass


class SimulatedMachine:
    """The runner's `Machine`, for use in a worker thread. `after_call` may raise `Killed`."""

    def __init__(self, machine, after_call=lambda operation: None):
        self._machine = machine
        self._after_call = after_call

    def call(self, operation, /, **arguments):
        result = trio.from_thread.run(self._machine.call, operation, None, arguments)
        self._after_call(operation)
        return result

    def is_running(self):
        return self._machine.is_running

    def start(self):
        trio.from_thread.run(operators.first_start, self._machine)

    def org_id(self):
        return joining.org_id(self._machine.home.open_keyring(None))

    def join(self, desired, member):
        addresses = joining.Addresses(self._machine.listen)
        home = self._machine.home
        return joining.join(home, desired, member, addresses, None, trio.from_thread.run)


class Operators:
    """Each organisation's operator works on the machine `ORG-1`."""

    def __init__(self, world, folder):
        self.world = world
        self.folder = folder
        self.ids = {}

    async def file(self, top="", *, revision=1, files=None, **members):
        """Makes the keys of new members, and returns the file as it is read."""
        listed = await self.world.call("acme-1", "org_list")
        self.ids |= {org["name"]: org["id"] for org in listed["organisations"]}
        for name in members:
            if name not in self.ids:
                self.ids[name] = joining.make_org_keys(self.world.add(f"{name}-1").home, None)
        text = file_text(
            top,
            revision=revision,
            federation=listed["federation"],
            ids=self.ids,
            address=self.world.machines["acme-1"].listen,
            **members,
        )
        return read(self.folder, text, **(files or {}))

    async def apply(self, org, desired, *, accepts=True, allowed=(), **hooks):
        machine = self.world.machines[f"{org}-1"]
        options = Options(allowed=allowed, secrets=self.folder / org, starts_node=True)
        simulated = SimulatedMachine(machine, **hooks)
        runner = Runner(machine.home, desired, simulated, options, lambda outcome: accepts)

        def run():
            try:
                return runner.run_round()
            except Killed:
                return None

        return await trio.to_thread.run_sync(run)

    async def converge(self, desired, orgs=None, *, allows=False):
        """Lets the organisations take turns until all holds for each of them."""
        for _ in range(12):
            outcomes = {}
            for org in orgs or desired.members:
                apply = partial(self.apply, org, desired)
                outcomes[org] = await apply()
                if allows and (codes := [x.code for x in outcomes[org].steps if x.code]):
                    outcomes[org] = await apply(allowed=codes)
                await self.world.advance(1)
            if all(each.is_complete and not each.done for each in outcomes.values()):
                return
        left = {org: [x for x in o.steps if unsettled([x])] for org, o in outcomes.items()}
        raise AssertionError(left)
