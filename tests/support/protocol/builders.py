"""Builds single parts, with stand-ins for the arguments that a test leaves out."""

from hive.protocol.connections.providers import Providers
from hive.protocol.dissemination.views import PartialView
from hive.protocol.limits.quota import StorageQuotas
from hive.protocol.limits.rate_limits import Budgets
from hive.protocol.membership.swim import Swim
from hive.protocol.state.access_policy import AccessPolicy


def make_storage_quotas(config, org_of, own_org=b""):
    return StorageQuotas(config, org_of, own_org)


def make_budgets(config, spared=None, home_of=lambda peer: None):
    return Budgets(config, spared, home_of)


def make_swim(config, own, *, seed, incarnation=1, view=None, scope=""):
    return Swim(config, own, seed=seed, incarnation=incarnation, view=view, scope=scope)


def make_access_policy(
    contacts,
    trust,
    settings,
    policies,
    is_behind,
    knows_own_policies=lambda now: False,
    is_past_window=lambda namespace, at_ms: False,
    pool_regions=lambda namespace: (),
):
    return AccessPolicy(
        contacts,
        trust,
        settings,
        policies,
        is_behind,
        knows_own_policies,
        is_past_window,
        pool_regions,
    )


def make_providers(
    core, config, handshakes, scope, owner, wanted=lambda: None, orgs_sought=lambda regions: ()
):
    return Providers(core, config, handshakes, scope, owner, wanted, orgs_sought)


def make_partial_view(config, layer, own, place, stream, can_relay=lambda peer: True):
    return PartialView(config, layer, own, place, stream, can_relay)
