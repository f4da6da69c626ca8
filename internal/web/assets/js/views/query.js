// Runs a query in SQL over the job's materialized views, and shows its result as a table and a chart.

import { change } from "../address.js";
import { h } from "../dom.js";
import { plural } from "../format.js";
import { numeric, rowTable } from "../rows.js";
import { jobPath } from "../server.js";

export const title = "Query";

const bars = 30; // the chart shows this many rows
const tablesPath = ({ job }) => jobPath(job, "/state");
// A new value of run repeats the same query.
const queryPath = ({ job, query }) => jobPath(job, "/query", { sql: query.sql, run: query.run });

export const wants = (address) => ({ [tablesPath(address)]: 0, [queryPath(address)]: 0 });

const notice = (heading, ...text) => h("section", { class: "panel empty" }, h("h1", null, heading), h("p", null, text));

/** draw returns the view. */
export function draw({ address, feed }) {
  const tables = feed.get(tablesPath(address));
  const answer = feed.get(queryPath(address));
  if (answer.error?.status === 501) return notice("No queries here", answer.error.message);
  if (tables.error) return h("section", { class: "panel empty" }, h("p", { class: "bad" }, `■ ${tables.error.message}`));
  if (!tables.data) return null;
  const views = tables.data.tables.filter((t) => t.view);
  if (!views.length) {
    return notice("No views", "Add one to the job with CREATE MATERIALIZED VIEW, views: in a job file, or View in Go.");
  }
  return h(
    "div",
    { class: "state" },
    h("section", { class: "panel", "aria-label": "Views" }, h("h2", null, "Views"), list(views)),
    h("section", { class: "panel results" }, editor(address), address.query.sql && result(answer)),
  );
}

const run = (sql) => change({ sql, run: String(Date.now()) });

function list(views) {
  const item = (t) =>
    h(
      "li",
      { key: t.name },
      h(
        "button",
        { type: "button", class: "plain", onclick: () => run(`SELECT * FROM "${t.view.replaceAll('"', '""')}" LIMIT 100`) },
        h("b", null, t.view),
        h("span", { class: "muted" }, `by ${t.key.map((c) => c.name).join(", ")}`),
      ),
    );
  return h("ul", { class: "tables" }, views.map(item));
}

function editor({ query }) {
  const submit = (event) => {
    event.preventDefault();
    run(new FormData(event.target).get("sql"));
  };
  const shortcut = (event) => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) event.target.form.requestSubmit();
  };
  return h(
    "form",
    { key: query.sql ?? "", class: "query", onsubmit: submit },
    h(
      "textarea",
      { name: "sql", rows: "5", "aria-label": "Query", spellcheck: "false", required: true, onkeydown: shortcut },
      query.sql ?? "",
    ),
    h("button", { class: "main" }, "Run"),
    h("span", { class: "quiet" }, "Ctrl+Enter. Queries read the newest checkpoint."),
  );
}

function result({ data, error }) {
  if (error) return h("pre", { class: "bad", role: "alert", tabindex: "0" }, error.message);
  if (!data) return h("p", { class: "quiet", role: "status" }, "Running…");
  const rows = data.texts ?? [];
  return [
    h("p", { class: "quiet", role: "status" }, `${plural(rows.length, "row")}${data.more ? "; the result has more" : ""}.`),
    (data.warnings ?? []).map((text) => h("p", { class: "warn", role: "alert" }, `▲ Warning: ${text}`)),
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
    h("figcaption", null, `${columns[column].name} by ${columns[0].name}`, rows.length > bars && `, first ${bars} rows`),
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
