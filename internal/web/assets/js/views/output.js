// The latest rows of each sink.

import { h } from "../dom.js";
import { exact, instant } from "../format.js";
import { rowTable } from "../rows.js";
import { jobPath } from "../server.js";

export const title = "Output";

const path = (address) => jobPath(address.job, "/output", { at: address.query.at });
export const wants = (address) => ({ [path(address)]: address.query.at ? 0 : 5 });

/** draw returns the view. */
export function draw({ job, address, feed }) {
  const { data, error } = feed.get(path(address));
  if (error) return h("section", { class: "panel empty" }, h("p", { class: "bad" }, `■ ${error.message}`));
  if (!data) return null;
  return [
    h(
      "p",
      { class: "lead" },
      `The latest rows of each sink at checkpoint ${exact(data.checkpoint)}, newest first. Some may not be published yet.`,
    ),
    data.sinks.map((s) =>
      h(
        "section",
        { key: s.name, class: "panel results", "aria-label": `Sink ${s.name}` },
        h("header", null, h("h2", null, s.name), s.at && h("span", { class: "muted" }, instant(s.at, job.now))),
        s.place && h("p", { class: "quiet" }, "Writes to ", h("code", null, s.place)),
        s.texts.length ? rows(s) : h("p", { class: "quiet" }, "No rows have been recorded yet."),
      ),
    ),
  ];
}

function rows({ columns, texts, retractions }) {
  if (!retractions.includes(true)) return rowTable(columns, texts);
  return rowTable(
    [{ name: "change", type: "" }, ...columns],
    texts.map((row, i) => [retractions[i] ? "− delete" : "+ insert", ...row]),
  );
}
