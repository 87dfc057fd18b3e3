"""The node's settings. Precedence: default < `config.toml` < environment < flag.

A setting's environment variable is `HIVE_` plus its name in capitals, such as `HIVE_UDP_PORT`. No
setting turns off a check.
"""

from __future__ import annotations

import codecs
import dataclasses
import ipaddress
import os
import re
import tomllib
from collections.abc import Iterable, Mapping
from functools import cache
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

from hive import system
from hive.addresses import parse_address, parse_advertised, parse_seed
from hive.custody import outside
from hive.custody.keyfile import write_private
from hive.decoding import decode_text
from hive.errors import ConfigError
from hive.files import replace_file
from hive.lazy_dataclass import dataclass
from hive.memory.namespaces import GRAMMAR_HINT, is_namespace
from hive.node.layout import absent
from hive.paths import read_path
from hive.policy.rules import CapabilityRules
from hive.search.models import (
    CUSTOM,
    EMBEDDERS,
    ENDPOINT,
    RERANK_COUNT_MAX,
    WORDLLAMA,
    cache_directory,
)
from hive.transport.tls.proxy import Proxy
from hive.trust.capability import NAME_BYTES_MAX, covers_namespace

PRESETS: Final = ("lan", "internet")
LEVELS: Final = ("debug", "info", "warning", "error")
ADDRESSES_MAX: Final = 4
"""The most addresses in a peer record."""
DAYS_DIGITS_MAX: Final = 5
DAY_MS: Final = 86_400_000
OFFLINE_RECALL_DAYS_MAX: Final = 3_650
CUT_OFF_KEEP_S_MAX: Final = 3_650 * 86_400
ERASE_WITHIN_S_MAX: Final = 365 * 86_400
MIB: Final = 1 << 20
MAP_MIB_MAX: Final = 1 << 24
"""16 TiB. On some machines, a process's address space holds only eight maps of this size."""
PROCESS_MIB: Final = 256
"""The memory that the default limit of the search index leaves for an empty node and its model."""
SEARCH_DEFAULT_MIB_MIN: Final = 32
SEARCH_DEFAULT_MIB_MAX: Final = 4_096
QUOTAS: Final = (
    "quota_namespace_mib_max",
    "quota_namespace_logs_max",
    "quota_namespace_entities_max",
    "quota_org_namespaces_max",
    "quota_reserved_permille",
)
PREFIX: Final = "HIVE_"
FROM_ENVIRONMENT: Final = "environment"
_HEADING: Final = "# Settings for this hive node; see docs/reference/configuration.md.\n"


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeConfig:
    """One node's settings. The fields' docstrings become docs/reference/configuration.md."""

    name: str = ""
    """The node's name; must match its record."""
    federation: str = ""
    """The federation's id in hex; every record must name it."""
    agent: str = ""
    """The default agent for commands."""
    namespace: str = ""
    """The default namespace for writes."""
    namespace_aliases: tuple[str, ...] = ()
    """`name=prefix` rules, which `hive join --move` writes. With `home=acme/ann`, a request to this
    node that names `home/notes` means `acme/ann/notes`. Rights apply to the real name."""
    outbox: bool = False
    """Queue a write that cannot be admitted without other nodes, instead of refusing it. A call's
    `queue` overrides this."""
    listen: str = "127.0.0.1"
    """The numeric address to bind. `0.0.0.0` or `::` serves every interface."""
    also_listen: tuple[str, ...] = ()
    """Up to 3 more numeric addresses to bind and advertise, on the same ports: other interfaces, or
    IPv6 as well as IPv4."""
    advertise: str = ""
    """The `host` or `host:port` that peers should use, numeric or a DNS name. The port applies to
    UDP and TCP. If empty, the bound address or this machine's outgoing address."""
    udp_port: int = 7440
    """The port for encrypted datagrams; 0 picks a free port at each start."""
    tls_port: int = 7440
    """The TCP port for mutual TLS; 0 picks a free port at each start."""
    bootstrap: tuple[str, ...] = ()
    """`host:port` of nodes to contact first, numeric or a DNS name. One live node is enough."""
    proxy: str = dataclasses.field(default="", repr=False)
    """`http://[USER:PASSWORD@]HOST:PORT` of an HTTP CONNECT proxy for connections to other nodes;
    empty for none. `environment` uses `HTTPS_PROXY` and `NO_PROXY`, which are otherwise ignored."""
    no_proxy: tuple[str, ...] = ()
    """Addresses, networks such as `10.0.0.0/8`, and domains to dial without the proxy. Loopback
    never uses it."""
    network: str = "lan"
    """Preset for timers and rate limits: `lan` or `internet`. Use `internet` when peers have public
    addresses: it adds limits per subnet, and detects failures slightly later."""
    map_mib_max: int = 65_536
    """Maximum size of the store in MiB. The file grows as needed, and the search index
    can be several times as large. Typical: 64–1,048,576."""
    quota_namespace_mib_max: int = 1 << 20
    """MiB per organisation and namespace. Data over the quota stays missing from this replica.
    Typical: 1–1,048,576."""
    quota_namespace_logs_max: int = 65_536
    """Logs (pairs of author and node) per organisation and namespace. Typical: 16–1,048,576."""
    quota_namespace_entities_max: int = 1 << 20
    """Entities per organisation and namespace. Typical: 1,024–16,777,216."""
    quota_org_namespaces_max: int = 131_072
    """Namespaces per organisation; each uses memory on its holders. Typical: 16–262,144."""
    quota_reserved_permille: int = 250
    """Thousandths of the store, the disk and the search index that are reserved in equal shares for
    all organisations. Half of an organisation's share of the store or disk is reserved for its
    forgets. Typical: 100–750."""
    interest: tuple[str, ...] = ()
    """Namespace prefixes to replicate; empty means all that the node may hold. The node also
    replicates the namespaces that its agents write to or query. If it is elected a super-peer, it
    adds those that the nodes of its cell replicate. Narrowing this deletes nothing."""
    strict_interest: bool = False
    """Do not widen `interest` for queries or as a super-peer, and refuse writes outside it."""
    refuse_credentials: tuple[str, ...] = ()
    """Namespace prefixes, or `*`, in which this node refuses a write that contains a private key or
    a well-known token. Shared namespaces refuse it anyway, unless a policy allows it."""
    retention: tuple[str, ...] = ()
    """`prefix=days` rules. A memory's body is erased that long after it was written; its header
    stays. If prefixes nest, the shortest period applies. Use the same rules on every node."""
    erase_within_s: int = 86_400
    """Seconds within which forgotten or expired text leaves this node's files, from 1 to a year.
    The erasure pass that removes it rewrites the store, so passes are at least half of this time
    apart."""
    cut_off_keep_s: int = 0
    """If set, this node erases the entries that a revocation, a fork or a policy cut off after this
    many seconds, up to ten years. With 0, they stay until somebody drops or forgets them."""
    offline_recall_days: int = 90
    """Days for which the organisation's nodes still recall after their records have expired, from 0
    to 3,650. Set it on each issuer node, which writes it into the node records that it signs."""
    residency: tuple[str, ...] = ()
    """`prefix=region+region` rules. Only nodes in those regions receive the contents or ids. If
    prefixes nest, all rules apply. Set the same rules on every node, one node at a time. A rule
    also covers what was written before it. A node that its own rule excludes hands its copy over,
    and then erases it."""
    embedder: str = WORDLLAMA
    """The embedding model: `wordllama`, `endpoint`, or with the `[minilm]` extra `minilm`,
    `multilingual` or `folder`. Changing it rebuilds the search index."""
    embedder_model: str = ""
    """For `endpoint`, the model's name. For `folder`, its path: absolute or from the home."""
    embedder_url: str = dataclasses.field(default="", repr=False)
    """The base URL of an OpenAI-compatible endpoint, such as `http://localhost:11434/v1`."""
    embedder_key_file: str = ""
    """A file with the endpoint's API key, absolute or relative to the home. The variable
    `HIVE_EMBEDDER_KEY` can hold the key instead."""
    embedder_query_prefix: str = ""
    """Text that an `endpoint` or `folder` model expects before a question, such as `query: `."""
    embedder_text_prefix: str = ""
    """Text that such a model expects before a memory, such as `passage: `."""
    embedder_allow_foreign: tuple[str, ...] = ()
    """Namespace prefixes in which other organisations' text may go to the endpoint."""
    embedder_allow_residency: tuple[str, ...] = ()
    """Namespace prefixes whose text may go to the endpoint although a residency rule applies."""
    rerank_count: int = 0
    """How many of the best hits a cross-encoder reorders, 0 to 100. Needs the `[minilm]` extra."""
    model_directory: str = ""
    """A directory with the optional models, absolute or relative to the home. If empty, they are
    downloaded from the Hugging Face hub on first use."""
    search_memory_mib_max: int = 0
    """The most memory in MiB that the search index may use, by its own estimate; mapped files do
    not count. As the index nears the limit, the node pauses the writes of partners that exceed
    their share. If your own organisation alone fills it, searches fail while writes go on. 0 means
    4,096, with a lower limit for partners on a small machine: half of what the machine or container
    has beyond 256 MiB, and at least 32. With search in Postgres, the limit covers the part of the
    index that stays in the node, and only pauses partners' writes."""
    governance_archive: bool = False
    """Keep the whole governance log, and fetch what is missing. Voters and nodes with a
    `postgres_url` always do; other nodes delete its old entries."""
    postgres_url: str = dataclasses.field(default="", repr=False)
    """`postgresql://USER@HOST/DATABASE` of this node's second durable copy and search index; empty
    for none. Needs the `[postgres]` extra and a server in the node's region."""
    postgres_zone: str = ""
    """The zone of the Postgres server. If empty, the node's. `audit` needs two distinct zones."""
    postgres_search: bool = True
    """Search in Postgres if `postgres_url` is set. If false, search stays embedded."""
    http: str = ""
    """The numeric `host:port` for the HTTP API and MCP endpoint; empty for none. Port 0 picks a
    free port. An address other than loopback needs `http_cert_file` or `http_behind_proxy`."""
    http_cert_file: str = ""
    """A PEM certificate chain, absolute or relative to the home. Turns on HTTPS."""
    http_key_file: str = ""
    """The certificate's unencrypted PEM key, if it is in a separate file."""
    http_behind_proxy: bool = False
    """Allow plain HTTP on any address, because a proxy in front of the node terminates TLS."""
    http_hosts: tuple[str, ...] = ()
    """Names to accept in the Host header besides localhost and the bound address, without ports."""
    http_requests_per_s: int = 1_000
    """The rate limit and burst size for each agent, 1 to 1,000,000."""
    http_idle_s: int = 0
    """How long an idle connection stays open, up to 3,600; 0 means 5. Behind a load balancer, set
    it above the balancer's own idle timeout."""
    http_pool: str = ""
    """A name of up to 63 letters, digits, `-` and `_`. A first node and its standbys in one region
    that have the same name behave like one node behind a load balancer."""
    http_metrics_agent: str = ""
    """The agent whose tokens may read `/metrics`. If empty, the default agent."""
    connections_max: int = 0
    """The most connections of clients, over HTTP and the control socket together; at least 16.
    0 means as many as the limit of open files allows. Lower it to bound their memory."""
    log_level: str = "info"
    """The lowest level logged to stderr: `debug`, `info`, `warning` or `error`."""

    def model_folder(self, home: Path) -> Path | None:
        """`model_directory` as a path, if it is set."""
        return read_path(self.model_directory, home) if self.model_directory else None

    def __post_init__(self) -> None:
        if self.network not in PRESETS:
            raise ConfigError(
                f"unknown network {self.network!r}", hint=f"one of {', '.join(PRESETS)}"
            )
        self._check_embedder()
        if not 0 <= self.rerank_count <= RERANK_COUNT_MAX:
            raise ConfigError(
                f"rerank_count is {self.rerank_count}", hint=f"use 0 to {RERANK_COUNT_MAX}"
            )
        if self.search_memory_mib_max < 0:
            hint = "use at least 1, or 0 to follow the machine's memory"
            raise ConfigError("search_memory_mib_max is too small", hint=hint)
        if (
            not self.postgres_zone.isprintable()
            or len(self.postgres_zone.encode()) > NAME_BYTES_MAX
        ):
            hint = f"use a name of up to {NAME_BYTES_MAX} bytes"
            raise ConfigError(f"{self.postgres_zone!r} is not a valid postgres_zone", hint=hint)
        if self.log_level not in LEVELS:
            raise ConfigError(f"unknown log_level {self.log_level!r}", hint=f"one of {LEVELS}")
        for port in (self.udp_port, self.tls_port):
            if not 0 <= port <= 65_535:
                raise ConfigError(f"{port} is not a valid port", hint="0 to 65535")
        if not 8 <= self.map_mib_max <= MAP_MIB_MAX:
            hint = f"use 8 to {MAP_MIB_MAX}; the default is 65536"
            raise ConfigError(f"map_mib_max is out of range: {self.map_mib_max}", hint=hint)
        if not 1 <= self.erase_within_s <= ERASE_WITHIN_S_MAX:
            hint = f"use 1 to {ERASE_WITHIN_S_MAX}; the default is 86400 (24 hours)"
            raise ConfigError(f"erase_within_s is out of range: {self.erase_within_s}", hint=hint)
        if not 0 <= self.cut_off_keep_s <= CUT_OFF_KEEP_S_MAX:
            hint = f"use 0 to {CUT_OFF_KEEP_S_MAX}; the default, 0, keeps them"
            raise ConfigError(f"cut_off_keep_s is out of range: {self.cut_off_keep_s}", hint=hint)
        if not 0 <= (days := self.offline_recall_days) <= OFFLINE_RECALL_DAYS_MAX:
            hint = f"use 0 to {OFFLINE_RECALL_DAYS_MAX}; the default is 90"
            raise ConfigError(f"offline_recall_days is out of range: {days}", hint=hint)
        for name in QUOTAS:
            if getattr(self, name) < 1:
                raise ConfigError(f"{name} is too small", hint="a quota must be at least 1")
        if self.quota_reserved_permille >= 1_000:
            raise ConfigError(
                "quota_reserved_permille is too large", hint="use 1 to 999; 250 is typical"
            )
        for prefix in self.interest:
            if not is_namespace(prefix):
                raise ConfigError(f"{prefix!r} is not a valid interest prefix", hint=GRAMMAR_HINT)
        for prefix in self.refuse_credentials:
            if prefix != "*" and not is_namespace(prefix):
                raise ConfigError(f"{prefix!r} in refuse_credentials is invalid", hint=GRAMMAR_HINT)
        if self.strict_interest and not self.interest:
            hint = 'list the prefixes to replicate, such as interest = ["acme/support"]'
            raise ConfigError("strict_interest is set, but interest is empty", hint=hint)
        self.rules()
        _by_prefix(map(_parse_alias, self.namespace_aliases))
        if self.namespace and not is_namespace(self.namespace):
            raise ConfigError(f"{self.namespace!r} is not a valid namespace", hint=GRAMMAR_HINT)
        if len(self.also_listen) >= ADDRESSES_MAX:
            raise ConfigError(
                "too many addresses", hint=f"use at most {ADDRESSES_MAX}, including `listen`"
            )
        for host in self.hosts:
            try:
                parse_address(_with_port(host))
            except ConfigError:
                hint = 'write an address such as "0.0.0.0"; ports go in udp_port and tls_port'
                said = f"cannot listen on {host!r}: it is not a numeric address without a port"
                raise ConfigError(said, hint=hint) from None
        if self.advertise:
            parse_advertised(self.advertise)
        for address in self.bootstrap:
            parse_seed(address)
        if self.proxy not in ("", FROM_ENVIRONMENT):
            proxy_from(self.proxy)
        self._check_http()

    def _check_embedder(self) -> None:
        if self.embedder not in EMBEDDERS:
            raise ConfigError(f"unknown embedder {self.embedder!r}", hint=f"one of {EMBEDDERS}")
        if self.embedder in CUSTOM and not self.embedder_model:
            hint = "set it to the model's name at the endpoint, or to its folder"
            raise ConfigError(f"embedder {self.embedder!r} needs embedder_model", hint=hint)
        if self.embedder == ENDPOINT and not _is_http_url(self.embedder_url):
            hint = "write it like http://localhost:11434/v1, without a user or password"
            raise ConfigError("embedder_url is missing or not valid", hint=hint)
        if self.embedder_url and self.embedder != ENDPOINT:
            hint = 'set embedder = "endpoint", or remove embedder_url'
            raise ConfigError(f"embedder {self.embedder!r} does not use embedder_url", hint=hint)
        if self.embedder_model and self.embedder not in CUSTOM:
            hint = 'set embedder to "endpoint" or "folder", or remove embedder_model'
            raise ConfigError(f"embedder {self.embedder!r} does not use embedder_model", hint=hint)
        for name in ("embedder_allow_foreign", "embedder_allow_residency"):
            for prefix in getattr(self, name):
                if not is_namespace(prefix):
                    hint = f"a prefix covers all below it, without `/*`; {GRAMMAR_HINT}"
                    raise ConfigError(
                        f"{name}: {prefix!r} is not a valid namespace prefix", hint=hint
                    )

    def _check_http(self) -> None:
        if not re.fullmatch(r"[A-Za-z0-9_-]{0,63}", self.http_pool):
            hint = 'use up to 63 letters, digits, `-` and `_`, such as http_pool = "web"'
            raise ConfigError(f"{self.http_pool[:80]!r} is not a valid http_pool", hint=hint)
        if not 0 <= self.http_idle_s <= 3_600:
            raise ConfigError(f"http_idle_s is {self.http_idle_s}", hint="use 0 to 3600")
        if self.connections_max and self.connections_max < 16:
            hint = "use at least 16, or 0 to follow the limit of open files"
            raise ConfigError(f"connections_max is {self.connections_max}", hint=hint)
        if self.http:
            parse_address(self.http)
        if not 1 <= self.http_requests_per_s <= 10**6:
            raise ConfigError("http_requests_per_s is out of range", hint="use 1 to 1000000")
        for name in self.http_hosts:
            try:
                parse_seed(_with_port(name))
            except ConfigError:
                hint = "write a name or address without scheme, port or wildcard"
                raise ConfigError(f"{name!r} in http_hosts is not a host", hint=hint) from None

    @property
    def hosts(self) -> tuple[str, ...]:
        """Every address to bind, each once."""
        return tuple(dict.fromkeys((self.listen, *self.also_listen)))

    @property
    def outbound_proxy(self) -> Proxy | None:
        """The proxy for connections to other nodes. Raises `ConfigError` for a bad variable."""
        return proxy_from(self.proxy, self.no_proxy)

    def is_outside_strict_interest(self, prefix: str) -> bool:
        """True if the interest is strict and does not cover all of the prefix."""
        return self.strict_interest and not any(covers_namespace(x, prefix) for x in self.interest)

    @property
    def lives_ms(self) -> dict[str, int]:
        """The retention period for each prefix."""
        return _by_prefix(map(_parse_retention, self.retention))

    @property
    def residencies(self) -> dict[str, tuple[str, ...]]:
        """The allowed regions for each prefix."""
        return _by_prefix(map(_parse_residency, self.residency))

    def real_namespace(self, name: str) -> str:
        """Resolves an alias. A real name stays as it is, so that results can be passed back."""
        rules = [each.partition("=")[::2] for each in self.namespace_aliases]
        if not any(covers_namespace(real, name) for _, real in rules):
            for alias, real in rules:
                if covers_namespace(alias, name):
                    return real + name[len(alias) :]
        return name

    def alias_of(self, name: str) -> str:
        """The inverse of `real_namespace`."""
        for alias, real in (each.partition("=")[::2] for each in self.namespace_aliases):
            if covers_namespace(real, name):
                return alias + name[len(real) :]
        return name

    def rules(self) -> CapabilityRules:
        """The residency and retention settings. Raises `ConfigError` if they contradict each
        other."""
        return CapabilityRules(self.residencies, self.lives_ms)

    @property
    def map_bytes_max(self) -> int:
        """`map_mib_max` in bytes."""
        return self.map_mib_max * MIB

    @property
    def search_limit_mib(self) -> int:
        """The size of the embedded search index below which partners are held back."""
        return self.search_memory_mib_max or _default_search_limit_mib()

    @property
    def search_ceiling_mib(self) -> int:
        """The size at which the index refuses stored rows.

        It does not follow the machine's memory, because a store that could be searched before an
        upgrade must stay searchable.
        """
        return self.search_memory_mib_max or SEARCH_DEFAULT_MIB_MAX


@cache
def _default_search_limit_mib() -> int:
    """Half, because the own organisation can take the index to twice its limit."""
    half_mib = (system.memory_limit_bytes() // MIB - PROCESS_MIB) // 2
    return max(SEARCH_DEFAULT_MIB_MIN, min(SEARCH_DEFAULT_MIB_MAX, half_mib))


def _by_prefix[T](rules: Iterable[tuple[str, T]]) -> dict[str, T]:
    """The rules by prefix. Raises `ConfigError` if a prefix occurs twice."""
    found: dict[str, T] = {}
    for prefix, rule in rules:
        if prefix in found:
            raise ConfigError(
                f"two rules have the prefix {prefix}", hint="keep one rule per prefix"
            )
        found[prefix] = rule
    return found


def _parse_alias(rule: str) -> tuple[str, str]:
    alias, _, real = rule.partition("=")
    if not (is_namespace(alias) and is_namespace(real)):
        raise ConfigError(f"{rule!r} is not a valid alias", hint="name=prefix, e.g. home=acme/ann")
    return alias, real


def _parse_retention(rule: str) -> tuple[str, int]:
    prefix, _, days = rule.partition("=")
    is_count = days.isascii() and days.isdigit() and len(days) <= DAYS_DIGITS_MAX
    if not is_namespace(prefix) or not is_count or int(days) < 1:
        raise ConfigError(
            f"{rule!r} is not a valid retention rule", hint="prefix=days, e.g. acme/chat=30"
        )
    return prefix, int(days) * DAY_MS


def _parse_residency(rule: str) -> tuple[str, tuple[str, ...]]:
    prefix, _, names = rule.partition("=")
    regions = tuple(sorted(set(names.split("+"))))
    if not is_namespace(prefix) or not all(is_namespace(n) and "/" not in n for n in regions):
        hint = "prefix=region+region, e.g. acme/patients=eu-west+eu-north"
        raise ConfigError(f"{rule!r} is not a valid residency rule", hint=hint)
    return prefix, regions


def _is_http_url(url: str) -> bool:
    try:
        parts = urlsplit(url)
        has_host = bool(parts.hostname) and parts.port != 0 and parts.username is None
    except ValueError:
        return False
    return has_host and parts.scheme in ("http", "https") and url.isprintable()


def _with_port(host: str) -> str:
    return f"[{host}]:1" if ":" in host else f"{host}:1"


def load(
    path: Path,
    environment: Mapping[str, str] | None = None,
    flags: Mapping[str, Any] | None = None,
) -> NodeConfig:
    """Reads the file, then the environment, then flags; raises `ConfigError` naming the source."""
    values = stated(path, environment)
    values |= {name: value for name, value in (flags or {}).items() if value is not None}
    return NodeConfig(**values)


def stated(path: Path | None, environment: Mapping[str, str] | None = None) -> dict[str, Any]:
    """The settings that a file and the environment name, without any defaults."""
    values = _from_file(path) if path else {}
    return values | _from_environment(os.environ if environment is None else environment)


def require_protected_http(address: str, is_protected: bool) -> None:
    """Raises `ConfigError` if HTTP at this address would expose tokens to a network."""
    host, _ = parse_address(address)
    if not (is_protected or ipaddress.ip_address(host).is_loopback):
        raise ConfigError(
            f"HTTP on {address} needs TLS, because it is not a loopback address",
            hint="set http_cert_file and http_key_file in config.toml, or set "
            "http_behind_proxy = true if a proxy terminates TLS",
        )


def proxy_from(setting: str, no_proxy: tuple[str, ...] = ()) -> Proxy | None:
    """The proxy that the settings `proxy` and `no_proxy` describe. Raises `ConfigError`."""
    if setting == FROM_ENVIRONMENT:
        setting = os.environ.get("https_proxy") or os.environ.get("HTTPS_PROXY", "")
        direct = os.environ.get("no_proxy") or os.environ.get("NO_PROXY", "")
        no_proxy += tuple(direct.split(","))
    if not setting:
        return None
    return Proxy.parse(setting, no_proxy)


def proxy_before_home(flag: str = "") -> Proxy | None:
    """The proxy for a command that has no settings yet: from its flag, or else `HIVE_PROXY`."""
    direct = os.environ.get(f"{PREFIX}NO_PROXY", "").split(",")
    return proxy_from(flag or os.environ.get(f"{PREFIX}PROXY", ""), tuple(direct))


def ssh_agent() -> Path:
    """The ssh-agent's socket, from the environment. Raises `CustodyUnavailable`."""
    return outside.from_environment(os.environ)


def embedder_key(settings: NodeConfig, home: Path) -> str:
    """The endpoint's API key, if any. It is no setting, so that no backup of those has it."""
    key = os.environ.get(f"{PREFIX}EMBEDDER_KEY", "")
    hint = f"put only the key in {PREFIX}EMBEDDER_KEY, or in the file that embedder_key_file names"
    if not key and settings.embedder_key_file:
        try:
            key = decode_text(read_path(settings.embedder_key_file, home).read_bytes())
        except (OSError, ValueError, RuntimeError) as error:  # the name may be a misplaced key
            message = f"cannot read embedder_key_file ({type(error).__name__})"
            raise ConfigError(message, hint=hint) from None
    if not ((key := key.strip()).isascii() and key.isprintable()):
        raise ConfigError("the endpoint's key is not one line of ASCII", hint=hint)
    return key


def cache_folder() -> Path:
    """The user's cache directory for hive."""
    return cache_directory(os.environ)


def _from_file(path: Path) -> dict[str, Any]:
    try:
        plain = tomllib.loads(decode_text(path.read_bytes()))
    except FileNotFoundError:
        raise absent(path) from None
    except (OSError, UnicodeDecodeError, tomllib.TOMLDecodeError) as error:
        raise ConfigError(
            f"{path} cannot be read: {error}", hint="fix the file or restore it from a backup"
        ) from None
    return {name: _typed(name, value, str(path)) for name, value in plain.items()}


def _from_environment(environment: Mapping[str, str]) -> dict[str, Any]:
    found = {}
    for field in dataclasses.fields(NodeConfig):
        variable = PREFIX + field.name.upper()
        text = environment.get(variable)
        if text is not None:
            found[field.name] = _typed(field.name, _parsed(field.name, text), variable)
    return found


_TYPES: Final = {field.name: field.type for field in dataclasses.fields(NodeConfig)}
_LISTS: Final = tuple(name for name, kind in _TYPES.items() if kind == "tuple[str, ...]")


def parse_assignment(text: str, source: str) -> tuple[str, Any]:
    """A setting from `NAME=VALUE`, whose value is written as in an environment variable."""
    name, has_value, value = text.partition("=")
    if not has_value:
        hint = "write NAME=VALUE, such as http=127.0.0.1:7480"
        raise ConfigError(f"{source} needs a setting's name and value", hint=hint)
    return name, _typed(name, _parsed(name, value), source)


def _parsed(name: str, text: str) -> object:
    if _TYPES.get(name) == "int":
        return int(text) if text.isascii() and text.isdigit() else text
    if _TYPES.get(name) == "bool":
        return {"true": True, "1": True, "false": False, "0": False}.get(text.lower(), text)
    if name in _LISTS:
        return [part for part in text.split(",") if part]
    return text


def _typed(name: str, value: object, source: str) -> object:
    """The value in the field's type, or a `ConfigError` that names field and source."""
    expected = _TYPES.get(name)
    if expected is None:
        known = ", ".join(sorted(_TYPES))
        raise ConfigError(
            f"{source} has an unknown setting {name!r}", hint=f"known settings: {known}"
        )
    if expected in ("int", "bool") and type(value).__name__ == expected:
        return value
    if expected == "str" and isinstance(value, str):
        return value
    if name in _LISTS and isinstance(value, list) and all(isinstance(v, str) for v in value):
        return tuple(value)
    shown = "not a string" if name in ("postgres_url", "proxy", "embedder_url") else repr(value)
    wanted = 'a list of strings: ["a", "b"]' if name in _LISTS else f"of type {expected}"
    raise ConfigError(f"{name} in {source} is {shown}", hint=f"it must be {wanted}")


def as_text(config: NodeConfig) -> str:
    """Every setting that differs from its default, readable by `load`."""
    fields = dataclasses.fields(NodeConfig)
    changed = [field.name for field in fields if getattr(config, field.name) != field.default]
    return _HEADING + _toml({name: getattr(config, name) for name in changed})


def _toml(settings: Mapping[str, Any], layout: str = "") -> str:
    from hive.node.toml_text import edited  # most commands only read, and need no editor

    return edited(layout, settings)


def add_missing(path: Path, settings: Mapping[str, Any]) -> None:
    """Appends the settings that a file lacks, atomically and durably. Its own text stays."""
    present = _from_file(path) if path.exists() else {}
    if missing := {name: value for name, value in settings.items() if name not in present}:
        before = _HEADING
        if path.exists():
            content = path.read_bytes()
            mark = "\ufeff" if content.startswith(codecs.BOM_UTF8) else ""
            before = f"{mark}{decode_text(content)}\n# Added by hive.\n"
        write_private(path, (before + _toml(missing)).encode())


def write(path: Path, config: NodeConfig, layout: Path | None = None) -> None:
    """Saves the settings. The file keeps its comments and mode, or gets those of `layout`."""
    layout = layout or path
    try:
        text = _edited(decode_text(layout.read_bytes()), config)
    except FileNotFoundError, ValueError:  # a new file, or one that does not parse
        text = as_text(config)
    mode = None
    if "@" in config.proxy:  # it has a password
        mode = 0o600
    elif layout.exists():
        mode = layout.stat().st_mode & 0o777 | 0o200
    replace_file(path, text.encode(), temporary=path.with_suffix(".partial"), mode=mode)


def _edited(text: str, config: NodeConfig) -> str:
    """A default is written only where the file has that setting, whose line may have a comment."""
    present = tomllib.loads(text)
    values = {}
    for field in dataclasses.fields(NodeConfig):
        value = getattr(config, field.name)
        if value != field.default or field.name in present:
            values[field.name] = list(value) if isinstance(value, tuple) else value
    return _toml(values, text)


def set_values(path: Path, settings: Mapping[str, Any]) -> bool:
    """Like `amend`, but leaves a file alone that has these values. Returns whether it changed."""
    present = load(path, environment={})
    if all(getattr(present, name) == value for name, value in settings.items()):
        return False
    amend(path, **settings)
    return True


def amend(path: Path, **settings: Any) -> None:
    """Changes some settings of a file."""
    write(path, dataclasses.replace(load(path, environment={}), **settings))
