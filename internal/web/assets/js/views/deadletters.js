// Rows and records that could not be processed, by operator and reason.

import { h } from "../dom.js";
import { count, exact, instant, plural } from "../format.js";
import { jobPath } from "../server.js";

export const title = "Dead letters";
export const badge = (job) => job.status.rows_dead > 0 && h("span", { class: "badge" }, count(job.status.rows_dead));
export const wants = (address) => ({ [jobPath(address.job, "/dead-letters")]: 5 });

/** draw returns the view. */
export function draw({ job, address, feed }) {
  const { data, error } = feed.get(jobPath(address.job, "/dead-letters"));
  if (error) return h("section", { class: "panel empty" }, h("p", { class: "bad" }, `■ ${error.message}`));
  if (!data) return null;
  if (data.total === 0) {
    return h(
      "section",
      { class: "panel empty" },
      h("h1", null, "No dead letters"),
      h("p", null, "Every record could be read, and every row could be processed."),
      data.note && h("p", null, data.note),
    );
  }
  return [
    h(
      "p",
      { class: "lead" },
      `${plural(data.total, "dead letter")} since the run began.`,
      data.read < data.total && ` The newest ${exact(data.read)} are grouped here.`,
      data.note && ` ${data.note}`,
    ),
    data.groups.map((g, i) =>
      h(
        "details",
        { key: `${g.operator} ${g.reason}`, class: "panel dead", open: i === 0 },
        h(
          "summary",
          null,
          h("span", { class: "many" }, exact(g.count)),
          h("span", { class: "reason" }, g.reason),
          h("span", { class: "muted" }, `at ${g.operator}`),
        ),
        h(
          "ol",
          null,
          g.newest.map((l) =>
            h(
              "li",
              null,
              h(
                "p",
                { class: "muted" },
                instant(l.at, job.now),
                l.split && ` · ${l.split}`,
                l.row !== null && l.row !== undefined && ` · row ${exact(l.row)}`,
                l.reason !== g.reason && ` · ${l.reason}`,
              ),
              h("pre", { tabindex: "0" }, l.record),
            ),
          ),
        ),
      ),
    ),
  ];
}
