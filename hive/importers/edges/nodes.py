"""Names the nodes of a file that lists them apart from its edges."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final

from hive.importers.edges.columns import Findings, Pairs, edge_pairs, end_names, normalised_key

_NAME_KEYS: Final = ("name", "label", "fullname", "displayname")
_CLASS_KEYS: Final = ("labels", "labelv", "type")
_PERSONAL_KEYS: Final = frozenset({"firstname", "lastname", "surname", "username", "email"})
_PERSONAL_CLASS: Final = re.compile(r"\b(?:person|employee|user|contact)\b", re.IGNORECASE)
_OCCUPATION: Final = re.compile(
    r"""\b(?:accountant|administrator|advis[eo]r|analyst|architect|assistant|associate|attorney
    |c[efimot]o|chair(?:man|woman)?|chief|clerk|consultant|coordinator|counsel|designer|developer
    |director|editor|engineer|executive|founder|head|intern|lawyer|lead|lecturer|manager|nurse
    |officer|operator|owner|partner|physician|president|professor|programmer|recruiter
    |representative|researcher|scientist|secretary|specialist|supervisor|teacher|technician
    |trader|[es]?vp)\b""",
    re.IGNORECASE | re.VERBOSE,
)
_GENERATED_ID: Final = re.compile(
    r"(?:n|v|node)?[-_ ]?\d+(?:::n\d+)*|[-:\da-f]{24,}", re.IGNORECASE
)

Nodes = dict[str, Mapping[str, object]]
"""The attributes of each node, by its id."""
_Texts = dict[str, str]
"""The attributes of a node that have text, by their normalised keys."""


def node_names(nodes: Nodes, findings: Findings) -> dict[str, str]:
    """Each node's entity name. Nodes with equal names get their id appended, and stay distinct."""
    texts = {id: _texts(attributes) for id, attributes in nodes.items()}
    names = {}
    for id, used in _naming_keys(texts).items():
        names[id] = texts[id].get(used, id)
        findings.ignored_fields.update(
            f"node.{key}"
            for key, value in nodes[id].items()
            if normalised_key(key) != "id" and value not in ("", names[id])
        )
        if names[id] != id:
            findings.notes.add(f"Nodes are named by their `{used}`.")
    counts = Counter(names.values())
    if len(counts) < len(names):
        findings.notes.add("Nodes with equal names are imported as `NAME (ID)`.")
    return {id: name if counts[name] == 1 else f"{name} ({id})" for id, name in names.items()}


def with_names(pairs: Pairs, names: Mapping[str, str]) -> Pairs:
    """The edge, with names in place of the ids of its ends."""
    if not names:
        return pairs
    ends = end_names(tuple(key for key, _ in pairs)) or ()
    return [
        (key, names.get(str(value), value) if normalised_key(key) in ends else value)
        for key, value in pairs
    ]


def named_edge(
    source: str, target: str, attributes: Mapping[str, object], names: Mapping[str, str]
) -> Pairs:
    """The edge between two node ids. Its attributes name its ends only if the nodes do not."""
    ends = names.get(source, source), names.get(target, target)
    if attributes.keys() >= {"subject", "object"}:
        # In hive's export, the edge has the names as signed, and the nodes the canonical names.
        if "known_at" in attributes:
            return list({**attributes, "subject_entity": ends[0], "object_entity": ends[1]}.items())
        if all(map(_GENERATED_ID.fullmatch, ends)):
            return list(attributes.items())
    return edge_pairs(*ends, attributes)


def _naming_keys(nodes: Mapping[str, _Texts]) -> dict[str, str]:
    """The attribute that names each node.

    A `title` names a film, but it is a person's job. So it only replaces a generated id, and only
    in a class of nodes in which no node with a title has a name or is a person.
    """
    labels = [texts["label"] for texts in nodes.values() if "label" in texts]
    has_named_ids = not all(re.search(r"\d", id) for id in nodes)
    # A label such as `Person` repeats. Namesakes repeat too, but rarely.
    are_ids_better = has_named_ids and len(set(labels)) < len(labels)
    are_classes = are_ids_better or 2 * len(set(labels)) < len(labels)
    name_keys = [key for key in _NAME_KEYS if not (are_classes and key == "label")]
    class_keys = (*_CLASS_KEYS, "label") if are_classes else _CLASS_KEYS
    classes = {id: " ".join(nodes[id].get(key, "") for key in class_keys) for id in nodes}
    with_job_titles = {
        classes[id]
        for id, texts in nodes.items()
        if "title" in texts and _has_job_title(texts, classes[id], name_keys)
    }
    unclassified = [id for id in nodes if "title" in nodes[id] and not classes[id].strip()]
    if _are_job_titles([nodes[id]["title"] for id in unclassified]):
        with_job_titles.update(classes[id] for id in unclassified)
    found = {}
    for id, texts in nodes.items():
        is_generated = _GENERATED_ID.fullmatch(texts.get("id", id))
        keys = [key for key in name_keys if is_generated or key in ("name", "label")]
        if is_generated and classes[id] not in with_job_titles:
            keys.append("title")
        if not are_ids_better:
            keys.append("label")
        found[id] = next((key for key in keys if key in texts), "id")
    return found


def _are_job_titles(titles: Sequence[str]) -> bool:
    """Without a class, only the values tell: jobs repeat, or name an English occupation."""
    counts = Counter(titles)
    jobs = [title for title in titles if counts[title] > 1 or _OCCUPATION.search(title)]
    return 2 * len(jobs) >= len(titles)


def _has_job_title(texts: _Texts, node_class: str, name_keys: Sequence[str]) -> bool:
    is_person = bool(_PERSONAL_CLASS.search(node_class)) or not _PERSONAL_KEYS.isdisjoint(texts)
    return is_person or any(texts[key] != texts["title"] for key in name_keys if key in texts)


def _texts(attributes: Mapping[str, object]) -> _Texts:
    texts = {
        normalised_key(key): value.strip()
        for key, value in attributes.items()
        if isinstance(value, str) and value.strip()
    }
    if "nodelabel" in texts:
        texts.setdefault("label", texts["nodelabel"])
    if texts.keys() >= {"firstname", "lastname"}:
        texts.setdefault("fullname", f"{texts['firstname']} {texts['lastname']}")
    return texts
