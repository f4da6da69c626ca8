// The changes of a materialized view as they happen. A view with a history has a log of them. Any
// other view is compared with its previous rows.

import { h, render } from "../dom.js";
import { clock } from "../format.js";
import { changeTable } from "../rows.js";
import { jobPath, read } from "../server.js";

const interval = 1500; // milliseconds
const kept = 200; // changes

/**
 * changes is the widget for a relation. It polls by itself, because each request depends on the
 * previous reply.
 */
export const changes = {
  mount(el, relation) {
    const state = { reply: null, snapshot: null, rows: [], note: "", error: "", paused: false, tooLarge: false };
    let removed = false;
    const show = () => render(el, draw(state, show));
    async function poll() {
      if (removed || state.tooLarge) return;
      if (!state.paused && !document.hidden) {
        const cursor = { log: state.reply?.log, after: state.reply?.checkpoint };
        try {
          apply(
            state,
            await read(jobPath(relation.job, `/views/${encodeURIComponent(relation.name)}/changes`, cursor)),
          );
          state.error = "";
        } catch (error) {
          state.error = error.message;
        }
        show();
      }
      setTimeout(poll, interval);
    }
    poll();
    return { update() {}, remove: () => (removed = true) };
  },
};

function apply(state, reply) {
  if (reply.log !== state.reply?.log) Object.assign(state, { snapshot: null, rows: [], note: "" });
  state.reply = reply;
  if (reply.snapshot && reply.more) {
    state.tooLarge = true;
    state.note = "This view is too large to compare. To see its changes, give it a history: WITH (history = '1h').";
    return;
  }
  let added = reply.rows;
  if (reply.snapshot) {
    added = state.snapshot ? difference(state.snapshot, reply.rows, reply.at) : [];
    state.snapshot = reply.rows;
  }
  if (reply.more || added.length > kept) state.note = "Some changes are left out. SUBSCRIBE returns all of them.";
  state.rows = [...added.toReversed(), ...state.rows].slice(0, kept);
}

/** difference returns the changes between two lists of rows, which may have duplicates. */
function difference(before, after, at) {
  const copies = new Map();
  const tally = (rows, sign) => {
    for (const row of rows.map((r) => JSON.stringify(r.texts))) copies.set(row, (copies.get(row) ?? 0) + sign);
  };
  tally(before, -1);
  tally(after, 1);
  const all = [...copies].flatMap(([row, n]) =>
    Array(Math.abs(n)).fill({ at, retraction: n < 0, texts: JSON.parse(row) }),
  );
  // The first column usually identifies a row, so this keeps the halves of an update together.
  return all.sort((a, b) => b.texts[0].localeCompare(a.texts[0]));
}

function draw(state, show) {
  const { reply, rows, note, error, paused, tooLarge } = state;
  const onclick = () => {
    state.paused = !paused;
    show();
  };
  return [
    h(
      "div",
      { class: "toolbar" },
      h("h3", null, "Changes, newest first"),
      !tooLarge && h("button", { type: "button", onclick }, paused ? "Resume" : "Pause"),
      h("span", { class: error ? "bad" : "quiet" }, error || note || (!rows.length && "Waiting for the next change.")),
    ),
    rows.length > 0 &&
      changeTable({
        columns: [{ name: "committed", type: "" }, ...reply.columns],
        texts: rows.map((row) => [clock(row.at), ...row.texts]),
        retractions: rows.map((row) => Boolean(row.retraction)),
      }),
  ];
}
