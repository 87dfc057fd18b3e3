"""The facades of one peer."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hive.node.facades.approvals import Approvals
from hive.node.facades.departure import DepartureState
from hive.node.facades.diagnostics import Diagnostics
from hive.node.facades.governance import Governance
from hive.node.facades.history import History
from hive.node.facades.network import Network
from hive.node.facades.privacy import PrivacyBudgets
from hive.node.facades.records import Records
from hive.node.facades.rendering import Renderer
from hive.node.facades.retention import Retention
from hive.node.facades.seals import Seals
from hive.node.facades.statistics import Statistics
from hive.node.facades.storage import Storage
from hive.node.facades.writes import Writes

if TYPE_CHECKING:
    from hive.node.facades.driving import Driving


class Facades:
    """Available as `driver.facades`. `Node` has shortcuts to those that operations use."""

    def __init__(self, driver: Driving) -> None:
        peer, core = driver.peer, driver.peer.core
        self.federation, self.own = core.federation, core.own
        self.trust, self.access, self.policies = core.trust, core.access, core.policies
        self.approvals = Approvals(peer)
        self.budgets = PrivacyBudgets(peer)
        self.departure = DepartureState(driver)
        self.diagnostics = Diagnostics(peer)
        self.governance = Governance(driver)
        self.history = History(peer)
        self.network = Network(peer)
        self.records = Records(peer)
        self.retention = Retention(peer)
        self.render = Renderer(core, self.retention)
        self.roster = peer.roster
        self.seals = Seals(peer)
        self.statistics = Statistics(peer)
        self.storage = Storage(driver)
        self.writes = Writes(peer)
