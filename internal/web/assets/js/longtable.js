// A virtualized table with sorting and filtering: only the visible rows are in the document.
// The sort order and the search term are stored in the URL.

import { change } from "./address.js";
import { h } from "./dom.js";
import { exact } from "./format.js";

const rowHeight = 28; // pixels, as in the style sheet
const inSight = 18;
const scrolled = new Map(); // first visible row of each table

/**
 * @typedef {{
 *   name: string, text: (row: any) => any, sort?: (row: any) => any, number?: boolean, width: string,
 *   href?: (row: any) => string,
 * }} TableColumn sort returns the value to sort by, if it is not the text
 */

/**
 * longTable draws rows. Longer tables get a field that searches all columns.
 * @param {{name: string, rows: any[], columns: TableColumn[], query: Object<string, string>, redraw: () => void}} _
 */
export function longTable({ name, rows, columns, query, redraw }) {
  const find = (query.find ?? "").toLowerCase();
  const found = find ? rows.filter((r) => columns.some((c) => String(c.text(r)).toLowerCase().includes(find))) : rows;
  const down = query.sort?.startsWith("-");
  const by = columns.find((c) => c.name === query.sort?.replace(/^-/, ""));
  const sorted = by ? found.toSorted((a, b) => (down ? -1 : 1) * compare(valueOf(by, a), valueOf(by, b))) : found;
  const first = Math.max(0, Math.min(scrolled.get(name) ?? 0, sorted.length - inSight));
  const shown = sorted.slice(first, first + inSight + 4);
  const space = (n) =>
    n > 0 && h("tr", { class: "space", "aria-hidden": "true", style: { height: `${n * rowHeight}px` } });
  return [
    rows.length > 12 &&
      h(
        "p",
        { class: "search" },
        h(
          "label",
          null,
          "Find ",
          h("input", { type: "search", value: query.find ?? "", oninput: (e) => change({ find: e.target.value }) }),
        ),
        h(
          "span",
          { class: "muted", role: "status" },
          find ? `${exact(found.length)} of ${exact(rows.length)}` : exact(rows.length),
        ),
      ),
    h(
      "div",
      {
        class: "scroll long",
        tabindex: "0",
        style: { "max-height": `${(inSight + 1) * rowHeight}px` },
        onscroll: (e) => {
          scrolled.set(name, Math.floor(e.target.scrollTop / rowHeight));
          redraw();
        },
      },
      h(
        "table",
        null,
        h(
          "colgroup",
          null,
          columns.map((c) => h("col", { style: { width: c.width } })),
        ),
        h(
          "thead",
          null,
          h(
            "tr",
            null,
            columns.map((c) =>
              h(
                "th",
                {
                  class: c.number ? "number" : "",
                  "aria-sort": c !== by ? null : down ? "descending" : "ascending",
                },
                h(
                  "button",
                  { type: "button", class: "plain", onclick: () => change({ sort: next(c, by, down) }) },
                  c.name,
                  c === by && (down ? " ↓" : " ↑"),
                ),
              ),
            ),
          ),
        ),
        h(
          "tbody",
          null,
          space(first),
          shown.map((r) =>
            h(
              "tr",
              null,
              columns.map((c) =>
                h("td", { class: c.number ? "number" : "", title: c.number ? null : c.text(r) }, cell(c, r)),
              ),
            ),
          ),
          space(sorted.length - first - shown.length),
        ),
      ),
    ),
  ];
}

const cell = (column, row) => (column.href ? h("a", { href: column.href(row) }, column.text(row)) : column.text(row));
const valueOf = (column, row) => (column.sort ?? column.text)(row);

/** next returns the sort order after a click. Numbers start descending, and strings ascending. */
function next(column, by, down) {
  return (column === by ? !down : column.number) ? `-${column.name}` : column.name;
}

/** compare puts unknown values last in ascending order. */
function compare(a, b) {
  const unknown = (x) => x === null || x === undefined;
  if (unknown(a) || unknown(b)) return unknown(b) - unknown(a);
  return typeof a === "string" ? a.localeCompare(b, "en", { numeric: true }) : a - b;
}
