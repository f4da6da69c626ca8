// Checkpoint durations and sizes over the last hour, and the list of retained checkpoints.

import { link } from "../address.js";
import { h } from "../dom.js";
import { age, bytes, clock, duration, exact, instant, milliseconds, since } from "../format.js";
import { derived, length, samples } from "../history.js";
import { plot } from "../plot.js";
import { jobPath } from "../server.js";
import { comparison } from "./comparison.js";

export const title = "Checkpoints";

const other = (address) => jobPath(address.job, "", { at: address.query.compare });
export const wants = (address) => (address.query.compare ? { [other(address)]: 0 } : {});

/** draw returns the view. */
export function draw(page) {
  const { job, address, feed } = page;
  const then = address.query.compare ? feed.get(other(address)) : null;
  return [
    then?.error && h("p", { class: "notice warn" }, `▲ ${then.error.message}`),
    then?.data && comparison(then.data, job, address),
    timeline(page),
    kept(job, address),
  ];
}

/** The phases of a checkpoint, in order. Lanes pause during part of align. */
const phases = [
  {
    name: "align",
    color: "--phase-0",
    of: (c) => c.align - c.freeze,
    help: "until the barrier has reached every lane",
  },
  { name: "freeze", color: "--phase-1", of: (c) => c.freeze, help: "the longest pause of a lane" },
  { name: "encode", color: "--phase-2", of: (c) => c.encode, help: "changed state and results become files" },
  { name: "upload", color: "--phase-3", of: (c) => c.upload, help: "the files are written to the bucket" },
  { name: "commit", color: "--phase-4", of: (c) => c.commit, help: "the coordinator writes the new manifest" },
];

let pointed = null; // index of the sample under the pointer

function timeline({ job, redraw }) {
  const timed = derived(job.history, "timed", () => samples(job).filter((s) => s.slowest));
  if (timed.length < 2) {
    return h(
      "section",
      { key: "timeline", class: "panel" },
      h("h2", null, "Duration of checkpoints"),
      h("p", { class: "quiet" }, "There are no measurements of the last hour."),
    );
  }
  const times = derived(job.history, "snapshot times", () => timed.map((s) => s.at));
  const parts = derived(job.history, "snapshot phases", () =>
    phases.map((p) => timed.map((s) => Math.max(0, p.of(s.slowest)))),
  );
  const written = derived(job.history, "snapshot bytes", () => [timed.map((s) => s.slowest.bytes)]);
  const sample = timed[pointed] ?? timed.at(-1),
    snapshot = sample.slowest;
  const onhover = (i) => {
    if (i === pointed) return;
    pointed = i;
    redraw();
  };
  const from = times.at(-1) - Math.min(3600, Math.max(60, times.at(-1) - times[0] + timed[0].seconds));
  const range = { from, to: times.at(-1), onhover };
  const marks = job.checkpoints.map((p) => ({ at: Date.parse(p.created_at) / 1000 }));
  return h(
    "section",
    { key: "timeline", class: "panel" },
    h("h2", null, "Duration of checkpoints"),
    h(
      "p",
      { class: "quiet" },
      "The slowest checkpoint of each interval, at its slowest worker. ▼ marks retained checkpoints.",
    ),
    h(
      "dl",
      { class: "snapshot" },
      h(
        "div",
        null,
        h("dt", null, `${clock(sample.at)}, checkpoint ${exact(snapshot.checkpoint)}`),
        h("dd", null, h("b", null, milliseconds(length(snapshot))), snapshot.worker && ` at ${snapshot.worker}`),
      ),
      phases.map((p) =>
        h(
          "div",
          { title: p.help },
          h("dt", { class: "legend", style: { "--of": `var(${p.color})` } }, p.name),
          h("dd", null, milliseconds(Math.max(0, p.of(snapshot)))),
        ),
      ),
      h("div", null, h("dt", null, "written"), h("dd", null, bytes(snapshot.bytes))),
    ),
    h("div", {
      widget: plot,
      data: {
        times,
        values: parts,
        lines: phases.map((p) => ({ label: p.name, color: p.color })),
        format: duration,
        height: 200,
        stacked: true,
        marks,
        ...range,
      },
    }),
    h("h3", null, "Bytes written by that worker"),
    h("div", {
      widget: plot,
      data: {
        times,
        values: written,
        lines: [{ label: "bytes", color: "--accent", fill: "--accent-wash" }],
        format: bytes,
        height: 90,
        ...range,
      },
    }),
  );
}

const kinds = { savepoint: "savepoint", retained: "retained", clone: "kept for a clone" };

/** kept lists the checkpoints that can be opened, the newest first. */
function kept(job, address) {
  const pins = job.checkpoints.toSorted((a, b) => b.checkpoint - a.checkpoint);
  const here = job.status.job;
  return h(
    "section",
    { key: "kept", class: "panel" },
    h("h2", null, "Moments that can be opened"),
    pins.length === 0
      ? h(
          "p",
          { class: "quiet" },
          "The bucket keeps only the latest checkpoint. A savepoint keeps one until you remove it: see ",
          h("a", { href: link(here, "actions") }, "Actions"),
          ".",
        )
      : h(
          "div",
          { class: "scroll" },
          h(
            "table",
            null,
            h(
              "thead",
              null,
              h(
                "tr",
                null,
                ["Committed", "Name", "Kind"].map((t) => h("th", null, t)),
                h("th", { class: "number" }, "Checkpoint"),
                h("th", null, h("span", { class: "unseen" }, "Open")),
              ),
            ),
            h(
              "tbody",
              null,
              pins.map((p) =>
                h(
                  "tr",
                  { key: p.id, "aria-current": p.id === address.query.at ? "true" : null },
                  h(
                    "td",
                    null,
                    instant(p.created_at, job.now),
                    h("span", { class: "muted" }, `  ${age(since(p.created_at, job.now))} ago`),
                  ),
                  h("td", null, p.name),
                  h("td", null, kinds[p.kind] ?? p.kind),
                  h("td", { class: "number" }, exact(p.checkpoint)),
                  h(
                    "td",
                    { class: "links" },
                    p.readable
                      ? [
                          h("a", { href: link(here, "overview", { at: p.id }) }, "Open"),
                          h("a", { href: link(here, "checkpoints", { compare: p.id }) }, "Compare with now"),
                        ]
                      : h("span", { class: "muted" }, "is being written"),
                  ),
                ),
              ),
            ),
          ),
        ),
  );
}
