// Runs a query in SQL over the job's materialized views, and shows its result as a table and a chart. If the job
// takes client views, the editor also creates and drops them.

import { change } from "../address.js";
import { h } from "../dom.js";
import { plural } from "../format.js";
import { numeric, rowTable } from "../rows.js";
import { act, controlTokenField, jobPath, Refused } from "../server.js";
import { editor, selectAll, selectList } from "../sql.js";
import { local } from "../storage.js";

export const title = "Query";

const remembered = 50; // queries of each job
const bars = 30; // the chart shows this many rows
const viewsPath = ({ job }) => jobPath(job, "/views");
// A new value of run repeats the same query.
const queryPath = ({ job, query }) => jobPath(job, "/query", { sql: query.sql, run: query.run });

export const wants = (address) => ({ [viewsPath(address)]: 0, [queryPath(address)]: 0 });

const notice = (heading, ...text) => h("section", { class: "panel empty" }, h("h1", null, heading), h("p", null, text));

/** draw returns the view. */
export function draw({ address, feed, redraw }) {
  const catalog = feed.get(viewsPath(address));
  const answer = feed.get(queryPath(address));
  if (answer.error?.status === 501) return notice("No queries here", answer.error.message);
  if (catalog.error)
    return h("section", { class: "panel empty" }, h("p", { class: "bad" }, `■ ${catalog.error.message}`));
  if (!catalog.data) return null;
  const { views, others } = catalog.data;
  if (!Object.keys(views).length && !catalog.data.editable) {
    return notice("No views", "Add one to the job with CREATE MATERIALIZED VIEW, or with View in Go.");
  }
  return h(
    "div",
    { class: "state" },
    h(
      "section",
      { class: others ? "panel two-lists" : "panel", "aria-label": "Views" },
      h("h2", null, "Views"),
      list(address.job, views),
      others && [h("h2", null, "Tables and plain views"), otherList(address.job, others)],
    ),
    h(
      "section",
      { class: "panel results" },
      form(address, catalog.data, redraw),
      history(address.job, redraw),
      address.query.sql ? result(answer) : edit?.job === address.job && editStatus(feed, redraw),
    ),
  );
}

const historySlot = (job) => `sabot-queries ${job}`;
const earlierQueries = (job) => JSON.parse(local.get(historySlot(job))) ?? [];

// A statement that changes the job stays out of the address, or opening a link would repeat it.
let edit = null;
const isEdit = (sql) => /^(\s|--[^\n]*\n|set\b[^;]*;)*(create|alter|drop|comment)\b/i.test(sql);

function run(job, sql) {
  if (!sql?.trim()) return;
  edit = isEdit(sql) ? { job, sql, busy: false, error: "", reply: null } : null;
  change({ sql: edit ? undefined : sql, run: String(Date.now()) });
  const others = earlierQueries(job).filter((other) => other !== sql);
  local.set(historySlot(job), JSON.stringify([sql, ...others].slice(0, remembered)));
}

/** shortcut draws a list item that runs a query. */
function shortcut(job, sql, ...content) {
  return h("li", { key: sql }, h("button", { type: "button", class: "plain", onclick: () => run(job, sql) }, content));
}

const described = (name, columns) => [
  h("b", null, name),
  h("span", { class: "muted" }, columns.map((c) => c.name).join(", ")),
];

function list(job, views) {
  const item = ([name, columns]) => shortcut(job, selectAll(name), described(name, columns));
  return h("ul", { class: "tables" }, Object.entries(views).map(item));
}

function otherList(job, relations) {
  const item = ({ name, columns, queryable }) =>
    queryable
      ? shortcut(job, `SELECT ${selectList(columns)} FROM ${name} LIMIT 100`, described(name, columns))
      : h("li", { key: name, class: "inert", title: "Only a view can read it" }, described(name, columns));
  return h("ul", { class: "tables" }, relations.map(item));
}

function form({ job, query }, catalog, redraw) {
  const submit = (event) => {
    event.preventDefault();
    run(job, event.target.querySelector(".editor").widget?.text());
  };
  const text = query.sql ?? (edit?.job === job ? edit.sql : undefined);
  const version = `${query.run} ${text}`;
  return h(
    "form",
    { key: job, class: "query", onsubmit: submit },
    editor({ text: text ?? "", version, catalog, run: (sql) => run(job, sql) }, redraw),
    h("button", { class: "main" }, "Run"),
    h("span", { class: "quiet" }, "Ctrl+Enter runs, Ctrl+Space completes. Queries read the newest checkpoint."),
  );
}

function history(job, redraw) {
  const queries = earlierQueries(job);
  if (!queries.length) return null;
  const clear = () => {
    local.set(historySlot(job), null);
    redraw();
  };
  return h(
    "details",
    { key: "earlier queries", class: "history" },
    h("summary", null, `History (${queries.length})`),
    h(
      "ul",
      { class: "tables" },
      queries.map((sql) => shortcut(job, sql, h("code", { title: sql }, sql))),
    ),
    h("button", { type: "button", onclick: clear }, "Clear the history"),
  );
}

const warnings = (texts) => (texts ?? []).map((text) => h("p", { class: "warn", role: "alert" }, `▲ Warning: ${text}`));

/** editStatus asks for the control token, sends the statement, and shows its outcome. */
function editStatus(feed, redraw) {
  const current = edit;
  if (current.busy) return h("p", { class: "quiet", role: "status" }, "Waiting for the job…");
  if (current.reply) return [h("p", { class: "good", role: "status" }, "✓ Done."), warnings(current.reply.warnings)];
  const submit = async (event) => {
    event.preventDefault();
    const token = new FormData(event.target).get("token");
    Object.assign(current, { busy: true, error: "" });
    redraw();
    try {
      current.reply = await act(current.job, "views", { sql: current.sql }, token);
    } catch (failure) {
      current.error =
        failure instanceof Refused
          ? failure.message
          : "The process did not answer. Look at the views before you try again: the statement may have arrived.";
    }
    current.busy = false;
    feed.refresh();
    redraw();
  };
  return [
    current.error && h("pre", { class: "bad", role: "alert", tabindex: "0" }, current.error),
    h(
      "form",
      { key: "token", class: "query", onsubmit: submit },
      h("span", null, "This changes the job."),
      controlTokenField(),
      h("button", { class: "main" }, "Change the job"),
    ),
  ];
}

function result({ data, error }) {
  if (error) return h("pre", { class: "bad", role: "alert", tabindex: "0" }, error.message);
  if (!data) return h("p", { class: "quiet", role: "status" }, "Running…");
  const rows = data.texts ?? [];
  return [
    h(
      "p",
      { class: "quiet", role: "status" },
      `${plural(rows.length, "row")}${data.more ? "; the result has more" : ""}.`,
    ),
    warnings(data.warnings),
    chart(data.columns, rows),
    rows.length > 0 && rowTable(data.columns, rows),
  ];
}

/** chart draws a bar for each of the first rows: the last numeric column by the first column. */
function chart(columns, rows) {
  const column = columns.findLastIndex(numeric);
  if (column < 1 || rows.length < 2) return null;
  const shown = rows.slice(0, bars);
  const values = shown.map((row) => Number(row[column])).map((v) => (Number.isFinite(v) ? v : 0));
  const max = String(Math.max(...values.map(Math.abs)) || 1);
  return h(
    "figure",
    { class: "result-chart" },
    h(
      "figcaption",
      null,
      `${columns[column].name} by ${columns[0].name}`,
      rows.length > bars && `, first ${bars} rows`,
    ),
    shown.map((row, i) => [
      h("span", { title: row[0] }, row[0]),
      h("progress", {
        class: values[i] < 0 ? "negative" : "",
        max,
        value: String(Math.abs(values[i])),
        "aria-label": row[0],
      }),
      h("span", { class: "number" }, row[column]),
    ]),
  );
}
