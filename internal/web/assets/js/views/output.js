// The latest rows of each sink.

import { h } from "../dom.js";
import { exact, instant } from "../format.js";
import { changeTable } from "../rows.js";
import { jobPath } from "../server.js";

export const title = "Output";
export const appliesTo = (job) => job.summary.sinks > 0;

const path = (address) => jobPath(address.job, "/output", { at: address.query.at });
export const wants = (address) => ({ [path(address)]: address.query.at ? 0 : 5 });

/** draw returns the view. */
export function draw({ job, address, feed }) {
  const { data, error } = feed.get(path(address));
  if (error) return h("section", { class: "panel empty" }, h("p", { class: "bad" }, `■ ${error.message}`));
  if (!data) return null;
  if (!data.sinks.length) {
    return h(
      "section",
      { class: "panel empty" },
      h("h1", null, "No sinks"),
      job.status.mirrors && h("p", null, "The rows of mirrored tables are not shown. Tables has their progress."),
      job.summary.views > 0 && h("p", null, "Select a view in the lineage to see its changes, or query it."),
    );
  }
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
        s.texts.length ? changeTable(s) : h("p", { class: "quiet" }, "No rows have been recorded yet."),
      ),
    ),
  ];
}
