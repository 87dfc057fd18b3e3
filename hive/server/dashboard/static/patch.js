// Changes elements in place, so that a refresh keeps the selection, the focus and what is unfolded.

/** Gives an element the `key` by which a refresh and a later visit recognise it. Never use text. */
export function keyed(key, element) {
  element.dataset.key = key;
  return element;
}

const kindOf = (node) => `${node.nodeName} ${node.className} ${node.dataset?.key}`;

/** Makes the children of `parent` equal to `wanted`. Those that are already children just stay. */
export function patch(parent, wanted) {
  const reusable = [...parent.childNodes].filter((child) => !wanted.includes(child));
  const byKind = Map.groupBy(reusable, kindOf);
  const children = wanted.map((node) => {
    const old = node.parentNode !== parent && byKind.get(kindOf(node))?.shift();
    return old ? update(old, node) : node;
  });
  for (const unused of [...byKind.values()].flat()) unused.remove();
  let next = parent.firstChild;
  for (const child of children) {
    if (child === next) next = next.nextSibling;
    else parent.insertBefore(child, next);
  }
}

function update(old, node) {
  if (old.nodeType === Node.TEXT_NODE) {
    if (old.data !== node.data) old.data = node.data;
    return old;
  }
  for (const name of old.getAttributeNames()) {
    if (name !== "open" && !node.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const { name, value } of node.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  old.onclick = node.onclick;
  patch(old, [...node.childNodes]);
  return old;
}
