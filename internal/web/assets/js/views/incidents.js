// Failures, restarts, new copies, outages and rejected input, including those from which the job has recovered.

import { h } from "../dom.js";
import { instant } from "../format.js";

export const title = "Incidents";
export const appliesTo = (job) => Boolean(job.status.incidents);
export const badge = (job) => job.status.incidents && h("span", { class: "badge calm" }, job.status.incidents.length);

/** draw returns the view. */
export function draw({ job }) {
  if (!job.status.incidents) {
    return h(
      "section",
      { class: "panel empty" },
      h("h1", null, "No incidents"),
      h("p", null, "Failures, restarts, new copies, outages, dead letters, late rows and unreadable files are listed here."),
    );
  }
  const period = (x) => [...new Set([x.first_at, x.last_at].map((t) => instant(t, job.now)))].join(" to ");
  return job.status.incidents.map((x) =>
    h(
      "section",
      { class: "panel incident" },
      h("header", null, h("h2", null, x.summary), h("span", { class: "muted" }, period(x))),
      x.error && h("pre", { class: "error", tabindex: "0" }, x.error),
      h("p", { class: "quiet" }, x.remedy),
    ),
  );
}
