// Capabilities: what they cover, and what a signer may delegate.

export const ACTION_OF_KIND = { 1: 1n, 2: 4n, 3: 8n, 4: 16n, 5: 32n, 6: 64n, 7: 0n };
export const FORGET_ANY = 128n;
const ISSUE_AGENT = 256n;
const ALL_ACTIONS = 511n;

export const covers = (prefix, name) => prefix === "" || name === prefix || name.startsWith(`${prefix}/`);
export const isSubset = (some, all) => some.every((item) => all.includes(item));
export const areWithin = (regions, outer) => outer.length === 0 || (regions.length > 0 && isSubset(regions, outer));

export const narrows = (capability, outer) =>
  covers(outer.prefix, capability.prefix) &&
  (capability.actions & ~outer.actions) === 0n &&
  isSubset(capability.assertions, outer.assertions) &&
  areWithin(capability.regions, outer.regions) &&
  capability.not_after_ms <= outer.not_after_ms;

export function delegable({ label, capabilities, namespaces, regions, assertions }) {
  if (label === "org") {
    return namespaces.map((prefix) => ({ prefix, actions: ALL_ACTIONS, regions, assertions, not_after_ms: Infinity }));
  }
  return label === "node" ? capabilities.filter(({ actions }) => actions & ISSUE_AGENT) : capabilities;
}
