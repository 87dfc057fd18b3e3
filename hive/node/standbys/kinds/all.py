"""Builds the kinds of this package, which are then available as `node.kinds`."""

from __future__ import annotations

from hive.node.orgs.ledger import RequestLedger
from hive.node.standbys.kinds.abandoned import AbandonedCopies
from hive.node.standbys.kinds.base import SharingNode
from hive.node.standbys.kinds.captures import CaptureMarks, Captures
from hive.node.standbys.kinds.cases import SubjectCases
from hive.node.standbys.kinds.default_namespaces import DefaultNamespaces
from hive.node.standbys.kinds.erasures import ErasedPassages
from hive.node.standbys.kinds.imports import ImportHistory
from hive.node.standbys.kinds.invites import Invites
from hive.node.standbys.kinds.moved_agents import MissedRevocations
from hive.node.standbys.kinds.org_requests import OrgRequests
from hive.node.standbys.kinds.projects import FormerTrees, ProjectChoices
from hive.node.standbys.kinds.receipts import ErasureReceipts, FormerHolders, FormerNodes
from hive.node.standbys.kinds.retirements import RetirementProofs
from hive.node.standbys.kinds.schedule import IssuerSchedule
from hive.node.standbys.kinds.storage_rules import NodeRules
from hive.node.standbys.kinds.workloads import WorkloadRules
from hive.node.workloads.rule_store import RuleStore
from hive.trust.identity.invite_ledger import InviteLedger


class SharedKinds:
    """Its attributes are the kinds whose writers must report their changes."""

    def __init__(
        self, node: SharingNode, invites: InviteLedger, requests: RequestLedger, rules: RuleStore
    ) -> None:
        self.projects = ProjectChoices(node)
        self.invites = Invites(node, invites)
        self.schedule = IssuerSchedule(node)
        self.cases = SubjectCases(node)
        self.receipts = ErasureReceipts(node)
        self.captures = Captures(node)
        self.erasures = ErasedPassages(node)
        self.imports = ImportHistory(node, self.erasures)
        self.workload_rules = WorkloadRules(node, rules)
        self.org_requests = OrgRequests(node, requests)
        self.default_namespaces = DefaultNamespaces(node)
        for kind in (
            self.projects,
            FormerTrees(node),
            self.workload_rules,
            self.invites,
            self.org_requests,
            self.schedule,
            self.cases,
            self.receipts,
            FormerNodes(node),
            FormerHolders(node),
            self.captures,
            CaptureMarks(node),
            self.imports,
            self.default_namespaces,
        ):
            node.standbys.add(kind)
        node.standbys.digests.add(self.erasures)
        self.abandoned = AbandonedCopies(node)
        node.standbys.digests.add(self.abandoned)
        self.node_rules = NodeRules(node)
        node.standbys.digests.add(self.node_rules)
        self.missed_revocations = MissedRevocations(node)
        node.standbys.digests.add(self.missed_revocations)
        self.retirement_proofs = RetirementProofs(node)
        node.standbys.digests.add(self.retirement_proofs)
