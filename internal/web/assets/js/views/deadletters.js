// Rows and records that could not be processed, by operator and reason.

import { h } from "../dom.js";
import { count, exact, instant, plural } from "../format.js";
import { jobPath } from "../server.js";

export const title = "Dead letters";
export const appliesTo = (job) => job.status.rows_dead > 0 || job.status.rows_failing > 0;
export const badge = (job) => {
  const rows = job.status.rows_dead + (job.status.rows_failing ?? 0);
  return rows > 0 && h("span", { class: "badge" }, count(rows));
};
export const wants = (address) => ({ [jobPath(address.job, "/dead-letters")]: 5 });

/** draw returns the view. */
export function draw({ job, address, feed }) {
  const { data, error } = feed.get(jobPath(address.job, "/dead-letters"));
  if (error) return h("section", { class: "panel empty" }, h("p", { class: "bad" }, `■ ${error.message}`));
  if (!data) return null;
  const lead = (...text) => h("p", { class: "lead" }, ...text);
  const rows = (groups) => groups.reduce((sum, g) => sum + g.count, 0);
  return [
    data.total === 0 &&
      data.failing.length === 0 &&
      h(
        "section",
        { class: "panel empty" },
        h("h1", null, "No dead letters"),
        h("p", null, "Every record could be read, and every current row could be processed."),
        data.note && h("p", null, data.note),
      ),
    data.failing.length > 0 && [
      lead(`Failing now: ${plural(rows(data.failing), "row")}. The results omit such rows until they are corrected.`),
      drawGroups("failing", data.failing, job),
    ],
    data.total > 0 && [
      lead(
        `${plural(data.total, "dead letter")} since the run began.`,
        data.read < data.total && ` The newest ${exact(data.read)} are grouped here.`,
        data.note && ` ${data.note}`,
      ),
      drawGroups("rejected", data.groups, job),
    ],
    data.repaired.length > 0 && [
      lead(`Recently repaired, or ended by an edit: ${plural(rows(data.repaired), "row")}.`),
      drawGroups("repaired", data.repaired, job),
    ],
  ];
}

/** drawGroups returns a panel for each operator and reason. */
function drawGroups(state, groups, job) {
  return groups.map((g, i) =>
    h(
      "details",
      { key: `${state} ${g.operator} ${g.reason}`, class: "panel dead", open: i === 0 && state !== "repaired" },
      h(
        "summary",
        null,
        h("span", { class: state === "repaired" ? "muted" : "many" }, exact(g.count)),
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
  );
}
