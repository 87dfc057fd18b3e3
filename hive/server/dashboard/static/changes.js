// Tells whether a view must be read again. Reading it at every poll would repeat its search, and
// add an entry to the read log of each audited namespace.

/** The limit of `dashboard_poll` and `dashboard_entries`. */
export const ID_COUNT_MAX = 800;
/** Time alone can change a state, as when a link begins to hold. */
const REREAD_MS = 60_000;

export class StoreChanges {
  #page;
  #lastPoll = {};
  /** The store's `row` and `mark` before the shown answers were read, and their sources. */
  #shown = { ids: [], isTraceable: true, atMs: 0 };

  constructor(page) {
    this.#page = page;
  }

  /** Whether a poll notices each expiry in the shown answers. */
  get isTraceable() {
    return this.#shown.isTraceable;
  }

  /** Notes the answers that are now shown. They must have been read after the last `poll`. */
  follow(answers) {
    const objects = objectsIn(answers);
    const ids = [...new Set(objects.flatMap(sourcesOf))];
    const isTraceable = ids.length <= ID_COUNT_MAX && !objects.some(hasNameWithoutSource);
    const { row, mark } = this.#lastPoll;
    this.#shown = { row, mark, ids: isTraceable ? ids : [], isTraceable, atMs: performance.now() };
  }

  /** Whether the shown answers may have changed. */
  async poll() {
    const shown = this.#shown;
    const found = (this.#lastPoll = await this.#ask(shown));
    const isOld = performance.now() - shown.atMs >= REREAD_MS;
    const hasChanged = found.has_changed || found.mark !== shown.mark || !shown.isTraceable || isOld;
    if (!hasChanged) shown.row = found.row;
    return hasChanged;
  }

  /** Whether the node confirms that nothing in the shown answers has been erased. */
  async isUnerased() {
    const shown = this.#shown;
    if (!shown.isTraceable) return false;
    const found = await this.#ask(shown);
    return shown === this.#shown && !found.may_have_erased && found.mark === shown.mark;
  }

  #ask({ row, ids }) {
    return this.#page.ask("dashboard_poll", { after_row: row, ids });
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

/** A suggested or canonical name, or a suggested relation, comes without the id that would show its expiry. */
function hasNameWithoutSource(item) {
  const { subject, object, subject_entity = subject, object_entity = object } = item;
  const hasLeads = item.suggestions?.length > 0 || item.other_relations?.length > 0;
  return hasLeads || subject_entity !== subject || object_entity !== object;
}
