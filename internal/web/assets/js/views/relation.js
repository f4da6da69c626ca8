// The details of a table, view or sink, below the lineage.

import { change, link } from "../address.js";
import { h } from "../dom.js";
import { bytes, duration, exact, instant, percent, plural } from "../format.js";
import { keyOf } from "../lineage.js";
import { changeTable } from "../rows.js";
import { jobPath } from "../server.js";
import { highlighted, selectAll } from "../sql.js";
import { withoutKeys } from "../stages.js";
import { changes } from "./changes.js";
import { graph } from "./graph.js";
import { operator } from "./operator.js";
import { tableCensus } from "./tables.js";

const maxLinks = 12; // to the inputs or the readers

/** kindOf returns the words for the kind of a relation. */
export function kindOf(r) {
  if (r.follows) return "view of another job";
  return r.kind === "materialized" ? "materialized view" : r.kind;
}

function path({ query }) {
  const [job, ...id] = query.relation.split("/");
  return jobPath(job, `/relations/${encodeURIComponent(id.join("/"))}`, { at: query.at });
}

/** relationPaths returns the request for the selected relation. */
export const relationPaths = (address) => (address.query.relation ? { [path(address)]: address.query.at ? 0 : 3 } : {});

/** relation draws the details of r, which is one of all. */
export function relation(page, r, all) {
  const { address, feed } = page;
  const { data, error } = feed.get(path(address));
  if (!data && !error) return null;
  const close = () => change({ relation: "", focus: "", operator: "" });
  const nodes = withoutKeys(data?.operators ?? []);
  const inOperators = Boolean(page.job && address.query.steps && nodes.length);
  const step = inOperators && nodes.find((n) => n.name === address.query.operator);
  return [
    h(
      "section",
      {
        key: `relation ${r.key}`,
        class: "panel details of-relation",
        "aria-label": `Relation ${r.title}`,
        onmount: (el) => el.querySelector(".facts").scrollIntoView({ block: "nearest" }),
      },
      h(
        "header",
        null,
        h("div", null, h("span", { class: "muted" }, kindOf(r)), h("h2", null, r.title)),
        h("p", { class: "relation-links" }, links(address, r, nodes.length > 0, inOperators)),
        h("button", { class: "plain", type: "button", onclick: close, "aria-label": "Close" }, "✕"),
      ),
      h(
        "div",
        { class: "part whole" },
        notes(r, data, error),
        h("dl", { key: "facts", class: "facts" }, facts(r, data)),
      ),
      inOperators
        ? h("div", { key: "operators", class: "whole" }, graph({ ...page, rates: null }, nodes, step?.name))
        : data && [definition(page, r, data, all), columns(data), recent(address, r, data)],
    ),
    step && operator(page, step),
  ];
}

function links(address, r, hasOperators, inOperators) {
  const to = (text, ...where) => h("a", { href: link(...where) }, text);
  const here = address.job ? address.query : { relation: r.key };
  const other = { ...here, show: here.show ?? "lineage", steps: inOperators ? "" : "yes" };
  const producer = r.follows && { show: "lineage", relation: keyOf(r.follows.job, r.follows.id) };
  return [
    hasOperators && to(inOperators ? "Definition" : "Operators", r.job, "overview", other),
    r.kind === "mirror" && to("Tables", r.job, "tables", { at: address.query.at }),
    r.kind === "materialized" && to("Query", r.job, "query", { sql: selectAll(r.name) }),
    producer && to(`Open in ${r.follows.job}`, r.follows.job, "overview", producer),
  ];
}

function notes(r, data, error) {
  return [
    error && h("p", { class: "bad", role: "alert" }, `■ ${error.message}`),
    r.failure && h("p", { class: "bad" }, `■ It has failed, and the job continues without it: ${r.failure}`),
    r.build &&
      h(
        "p",
        { class: "warn" },
        `Being built: ${r.build.progress}. `,
        r.build.done !== null && h("progress", { value: r.build.done, "aria-label": "Progress of the build" }),
      ),
    data?.rows_omitted > 0 &&
      h("p", { class: "bad" }, `✕ It omits ${plural(data.rows_omitted, "input row")}: ${data.omitted_reason}`),
    ...(data?.other_omissions ?? []).map((text) => h("p", { class: "bad" }, `✕ ${text}`)),
    ...(data?.state_warnings ?? []).map((text) => h("p", { class: "warn" }, `Warning: ${text}.`)),
    r.kind === "view" && h("p", { class: "quiet" }, "It stores no rows. The relations that read it compute it."),
  ];
}

function facts(r, data) {
  if (r.kind === "view" || r.failure) return null;
  const fact = (name, value) => h("div", null, h("dt", null, name), h("dd", null, value));
  const isView = r.kind === "materialized";
  const changed = r.changed_at ?? data?.latest?.at;
  const rows = { mirror: "Rows read", table: "Rows read", sink: "Rows written" }[r.kind] ?? (r.build ? "Rows so far" : "Rows");
  const failing = r.rows_failing > 0 ? h("a", { href: link(r.job, "dead-letters") }, exact(r.rows_failing)) : "0";
  return [
    r.tables && fact("Tables", tableCensus(r.tables)),
    fact(rows, exact(r.rows)),
    isView && fact("Size", bytes(r.bytes)),
    !r.tables && fact("All its state", bytes(r.state_bytes)),
    r.kind !== "sink" &&
      fact("Freshness", isView ? freshness(data?.lag_seconds) : freshness(r.lag_seconds, r.lag_rows)),
    changed && fact("Last change", instant(changed)),
    fact("Share of CPU time", percent(r.cpu)),
    fact("Failing rows", failing),
  ];
}

function freshness(seconds, rows) {
  if (seconds > 0) return `${duration(seconds)} behind`;
  if (rows > 0) return `${plural(rows, "row")} behind`;
  return seconds === 0 || rows === 0 ? "up to date" : "unknown";
}

function definition({ address, redraw }, r, data, all) {
  const to = (text, query) => h("a", { href: link(address.job, address.view, { ...address.query, ...query }) }, text);
  const neighbors = (label, list) =>
    list.length > 0 &&
    h(
      "p",
      { class: "neighbors" },
      h("span", { class: "muted" }, label),
      list.slice(0, maxLinks).map((other) => to(other.title, { relation: other.key })),
      list.length > maxLinks && to(`and ${list.length - maxLinks} more`, { show: "lineage", focus: "yes" }),
    );
  return h(
    "div",
    { key: "definition", class: "part" },
    data.sql && [h("h3", null, "SQL"), h("pre", { class: "sql", tabindex: "0" }, highlighted(data.sql, redraw))],
    r.place && !r.follows && h("p", null, r.kind === "sink" ? "Writes to " : "Reads from ", h("code", null, r.place)),
    neighbors(
      "Reads",
      r.reads.map((key) => all.get(key)),
    ),
    neighbors(
      "Read by",
      [...all.values()].filter((other) => other.reads.includes(r.key)),
    ),
  );
}

function columns({ columns, key = [] }) {
  if (!columns.length) return null;
  const row = (c) =>
    h(
      "tr",
      null,
      h("td", null, c.name, key.includes(c.name) && h("span", { class: "badge calm" }, "key")),
      h("td", null, h("code", null, c.type)),
    );
  return h(
    "div",
    { key: "columns", class: "part" },
    h("h3", null, "Columns"),
    h("div", { class: "scroll columns", tabindex: "0" }, h("table", null, h("tbody", null, columns.map(row)))),
  );
}

function recent(address, r, { latest }) {
  if (latest?.texts.length) {
    return h("div", { key: "latest", class: "part whole" }, h("h3", null, "Latest rows"), changeTable(latest));
  }
  if (r.kind !== "materialized" || r.build || r.failure || address.query.at) return null;
  return h("div", { key: "changes", class: "part whole changes", widget: changes, data: r });
}
