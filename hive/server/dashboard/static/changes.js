// Tells whether a view must be read again. Reading it at every poll would repeat its search, and
// add an entry to the read log of each audited namespace.

/** The limit of `dashboard_poll` and `dashboard_entries`. */
export const ID_COUNT_MAX = 800;
/** Time alone can change a state, as when a link begins to hold. */
const REREAD_MS = 60_000;

export class StoreChanges {
  #page;
  #last = {};
  #changedAtMs = 0;

  constructor(page) {
    this.#page = page;
  }

  /** Whether the answers may have changed since the last poll, which must have preceded them. */
  async poll(answers) {
    const objects = objectsIn(answers);
    const ids = [...new Set(objects.flatMap(sourcesOf))];
    const isTraceable = ids.length <= ID_COUNT_MAX && !objects.some(hasNameWithoutSource);
    const asked = { after_row: this.#last.row, ids: isTraceable ? ids : [] };
    const found = await this.#page.ask("dashboard_poll", asked);
    const isOld = performance.now() - this.#changedAtMs >= REREAD_MS;
    const hasChanged = found.has_changed || found.mark !== this.#last.mark || !isTraceable || isOld;
    this.#last = found;
    if (hasChanged) this.#changedAtMs = performance.now();
    return hasChanged;
  }
}

/** A function that tells whether the result of `read` differs from its last one. */
export function changeOf(read) {
  let last;
  return async () => {
    const previous = last;
    last = JSON.stringify(await read());
    return last !== previous;
  };
}

function objectsIn(value) {
  if (value === null || typeof value !== "object") return [];
  return [value, ...Object.values(value).flatMap(objectsIn)];
}

/** The deltas whose text an object of an answer can have. */
function sourcesOf({ id, state, invalidated_by: invalidation }) {
  const ids = state === "expired" ? [] : [id, invalidation];
  return ids.filter((each) => typeof each === "string" && /^[0-9a-f]{64}$/.test(each));
}

/** A suggested or canonical name comes without the id that would show its expiry. */
function hasNameWithoutSource(item) {
  const { subject, object, subject_entity = subject, object_entity = object } = item;
  return item.suggestions?.length > 0 || subject_entity !== subject || object_entity !== object;
}
