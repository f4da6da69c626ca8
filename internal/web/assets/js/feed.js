// Polls the API for the current view. Polling pauses while the tab is hidden.

import { read, Refused } from "./server.js";

/**
 * @typedef {{data: any, error: Refused | null}} Reply the last good reply, and the error since then
 */

export class Feed {
  #changed;
  #entries = new Map(); // by path

  /** failing is the start of the current outage in milliseconds, or null. */
  failing = null;

  /** @param {() => void} changed is called after every reply and failure */
  constructor(changed) {
    this.#changed = changed;
    addEventListener("visibilitychange", () => this.refresh());
  }

  /**
   * want sets the paths to poll and their intervals in seconds; 0 means once. Replies to
   * other paths are forgotten.
   */
  want(paths) {
    for (const [path, entry] of this.#entries) {
      if (path in paths) continue;
      clearTimeout(entry.timer);
      this.#entries.delete(path);
    }
    for (const path in paths) {
      if (this.#entries.has(path)) {
        this.#entries.get(path).every = paths[path];
        continue;
      }
      const entry = { every: paths[path], data: null, error: null, timer: 0, busy: false };
      this.#entries.set(path, entry);
      this.#request(path, entry);
    }
  }

  /** get returns the reply to a path. @returns {Reply} */
  get(path) {
    return this.#entries.get(path) ?? { data: null, error: null };
  }

  /** refresh requests everything at once. */
  refresh() {
    for (const [path, entry] of this.#entries) {
      clearTimeout(entry.timer);
      this.#request(path, entry);
    }
  }

  async #request(path, entry) {
    if (entry.busy || document.hidden) return;
    entry.busy = true;
    try {
      entry.data = await read(path);
      entry.error = this.failing = null;
    } catch (error) {
      if (error instanceof Refused) {
        entry.error = error;
        this.failing = null;
      } else {
        this.failing ??= Date.now();
      }
    }
    entry.busy = false;
    if (this.#entries.get(path) !== entry) return; // no longer wanted
    const final = [400, 501].includes(entry.error?.status); // the same request would fail again
    const again = this.failing || (entry.error && !final) ? Math.max(1, entry.every) : entry.every;
    if (again) entry.timer = setTimeout(() => this.#request(path, entry), 1000 * again);
    this.#changed();
  }
}
