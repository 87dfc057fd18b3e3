"""The namespaces of one person's projects.

Personal memories are in the agent's default namespace itself, such as `home`. The project `shop` is
`home/shop` and what is below it, unless it is *bound* to another namespace, such as a colleague's.
Its captured conversations are always in `home/conversations/shop`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from hive.trust.capability import covers_namespace

CONVERSATIONS: Final = "conversations"
"""The segment above all captured conversations. No project has this name."""
ANNOUNCEMENTS: Final = "hive.projects"
"""The segment in which a person's nodes announce projects to each other. Also reserved."""
UNNAMED_ORG: Final = "home"
"""The organisation of a home that was created without a name."""


def has_own_records(namespace: str) -> bool:
    """Whether the namespace holds hive's announcements of projects, and no user's memories."""
    return namespace.endswith(f"/{ANNOUNCEMENTS}")


def is_whole_org(personal: str) -> bool:
    """Whether the organisation's other nodes are this person's, and not their colleagues'."""
    return personal.partition("/")[2] in ("", UNNAMED_ORG)


def is_unnamed_org(personal: str) -> bool:
    """Whether a home began without an organisation's name, as one person's does."""
    return personal.split("/", 1)[-1] == UNNAMED_ORG


class Project(NamedTuple):
    """`name` is one segment, or empty for work outside any project."""

    personal: str
    name: str
    bound: str = ""
    """The namespace of its writes, if that is not its own."""
    other_names: tuple[str, ...] = ()
    """Further names under which the same repository has memories."""
    left: tuple[str, ...] = ()
    """Shared namespaces that it no longer reads or writes."""
    founder: str = ""
    """The person whose organisation is called `home`, as an invite named them."""
    is_off: bool = False
    is_exclusive: bool = False
    """Also hides what is outside `personal`, so that one read can cover two trees."""
    read_names: tuple[str, ...] = ()
    """Names that it reads although they are not its own. Sharing takes nothing from them."""
    paused: str = ""
    """A shared namespace that it reads, but does not write."""
    notice: str = ""
    """For the person: why sharing is paused, and how to go on."""
    stall: str = ""
    """For the person: that writes have waited for days or the origin has changed."""
    is_paused: bool = False
    """`paused` alone does not say so: it is also set while a stop copies the memories."""
    uncopied: tuple[str, ...] = ()
    """Those of `left` that it still reads, because some of the person's memories are only there."""
    former_personal: tuple[str, ...] = ()
    """The personal namespaces that the person's machines had before they became standbys. It reads
    their personal memories, and its own below them."""

    @classmethod
    def from_result(cls, result: Mapping[str, Any]) -> Project:
        """From the result of the operation `project`."""
        given = {name: result[name] for name in cls._fields if name in result}
        lists = ("other_names", "left", "read_names", "uncopied", "former_personal")
        given |= {name: tuple(given.get(name, ())) for name in lists}
        return cls(**given)

    @property
    def namespace(self) -> str:
        """Where its memories are written."""
        return self.bound or f"{self.personal}/{self.name}".rstrip("/")

    @property
    def chosen(self) -> str:
        """Where its memories are written unless sharing is paused."""
        return self.paused if self.is_paused else self.namespace

    @property
    def closed(self) -> tuple[str, ...]:
        """The shared namespaces in which hosts may not write."""
        return tuple(filter(None, (*self.left, self.paused)))

    @property
    def namespaces(self) -> tuple[str, ...]:
        """Where its memories are read, `namespace` first. Empty outside a project."""
        own = (f"{self.personal}/{each}" for each in (self.name, *self.other_names))
        found = dict.fromkeys((self.namespace, *own) if self.name else ())
        kept = [name for name in found if name not in self.closed]
        return tuple(dict.fromkeys(filter(None, (*kept, self.paused, *self.uncopied))))

    @property
    def read_namespaces(self) -> tuple[str, ...]:
        """`namespaces`, and then those that it only reads."""
        own = self._replace(other_names=(*self.other_names, *self.read_names)).namespaces
        return *own, *(f"{tree}/{self.name}" for tree in self.former_personal if self.name)

    @property
    def conversations(self) -> str:
        """Where its conversations are captured."""
        return f"{self.personal}/{CONVERSATIONS}/{self.name}".rstrip("/")

    def unshared(self) -> Project:
        """The project as an agent sees it that has no rights in its shared namespace."""
        return self._replace(bound="")

    def has_left(self, namespace: str) -> bool:
        """Whether the project was once shared in this namespace, and no longer is."""
        is_current = covers_namespace(self.namespace, namespace)
        return not is_current and any(covers_namespace(each, namespace) for each in self.left)

    def only_reads(self, namespace: str) -> bool:
        """Whether a pause, or a stop that is still copying, lets hosts read there but not write."""
        return bool(self.paused) and covers_namespace(self.paused, namespace)

    def is_closed(self, namespace: str) -> bool:
        """Whether a namespace is at or below one of `closed`."""
        return self.has_left(namespace) or self.only_reads(namespace)

    @property
    def single_namespaces(self) -> tuple[str, ...]:
        """Those that a host in this project reads, but without the namespaces below them."""
        names = (*self.other_names, *self.read_names)
        captured = (f"{self.personal}/{CONVERSATIONS}/{name}" for name in names)
        former = (self._replace(personal=tree).conversations for tree in self.former_personal)
        return self.personal, self.conversations, *captured, *self.former_personal, *former

    def hides(self, namespace: str) -> bool:
        """Whether a host in this project does not read the namespace."""
        if namespace in self.single_namespaces:
            return False
        if any(covers_namespace(prefix, namespace) for prefix in self.read_namespaces):
            return False
        is_other_project = covers_namespace(self.personal, namespace)
        return is_other_project or self.is_exclusive or self.has_left(namespace)

    def with_people(self, result: Any) -> Any:
        """Adds `person` to the founder's items in a result, because `home` names nobody."""
        if self.founder and isinstance(result, list):
            return [self.with_people(each) for each in result]
        if not (self.founder and isinstance(result, dict)):
            return result
        named = {k: v if k == "metadata" else self.with_people(v) for k, v in result.items()}
        return named | ({"person": self.founder} if named.get("org_name") == UNNAMED_ORG else {})
