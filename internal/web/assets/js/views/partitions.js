// How the job is divided: keys into partitions, and input into splits.

import { change } from "../address.js";
import { h } from "../dom.js";
import { bytes, count, duration, instant, plural, since } from "../format.js";
import { longTable } from "../longtable.js";
import { jobPath } from "../server.js";
import { strip } from "../strip.js";

export const title = "Partitions";
// With one worker and one split for each source, nothing can be distributed unevenly.
export const appliesTo = (job) =>
  job.status.workers.length > 1 || job.summary.splits > job.graph.filter((n) => n.kind === "source").length;

const path = (address) => jobPath(address.job, "/shares", { at: address.query.at });
export const wants = (address) => ({ [path(address)]: address.query.at ? 0 : 2 });

const selected = { stage: -1, index: -1 };

/** draw returns the view. */
export function draw(page) {
  const { data, error } = page.feed.get(path(page.address));
  if (error) return h("section", { class: "panel empty" }, h("p", { class: "bad" }, `■ ${error.message}`));
  if (!data) return null;
  const stages = Map.groupBy(data.partitions, (p) => p.stage);
  const workers = [...new Set(data.partitions.map((p) => p.worker).filter(Boolean))].sort(byNumber);
  const ways = Object.keys(colorings).filter((name) => page.job.live || name !== "worker"); // no process, no owners
  const by = ways.includes(page.address.query.by) ? page.address.query.by : ways[0];
  return [
    h(
      "section",
      { key: "keys", class: "panel" },
      h(
        "header",
        null,
        h("h2", null, "Keys by their hash"),
        h(
          "span",
          { class: "choice", role: "group", "aria-label": "Colour by" },
          ways.map((name) =>
            h(
              "button",
              {
                type: "button",
                "aria-pressed": String(name === by),
                onclick: () => change({ by: name }),
              },
              colorings[name].label,
            ),
          ),
        ),
      ),
      by === "worker" &&
        h(
          "p",
          { class: "legends" },
          workers.map((w, i) => h("span", { class: "legend", style: { "--of": colorOf(i) } }, `${i + 1} ${w}`)),
        ),
      stages.size
        ? [...stages].map(([id, list]) => stage(page, id, list, by, workers))
        : h("p", { class: "quiet" }, "No stage of this job has keys, so there are no partitions."),
    ),
    h(
      "section",
      { key: "splits", class: "panel" },
      h("h2", null, "Input"),
      data.splits.length
        ? longTable({
            name: "splits",
            rows: data.splits,
            columns: splitColumns(page.job),
            query: page.address.query,
            redraw: page.redraw,
          })
        : h("p", { class: "quiet" }, "The input has no splits yet."),
    ),
  ];
}

const delay = (p, newest) => (p.watermark ? since(p.watermark, newest) : null);

/** Ways to colour partitions. shade returns a number for each partition, and format its text. */
const colorings = {
  worker: { label: "Worker" },
  bytes: { label: "Size", shade: (p) => p.state_bytes, format: bytes },
  lag: { label: "Lag", shade: delay, format: duration },
};

function stage({ job, redraw }, id, list, by, workers) {
  const newest = list.reduce((max, p) => (p.watermark > max ? p.watermark : max), "");
  const { cells, legend } = by === "worker" ? byWorker(list, workers) : byShade(list, colorings[by], newest);
  const index = selected.stage === id ? selected.index : -1;
  const key = job.graph.find((n) => n.stage === id)?.key ?? [];
  const total = list.at(-1).partition + list.at(-1).partitions;
  const at = list[index] ?? list.reduce((a, b) => (b.state_bytes > a.state_bytes ? b : a));
  return h(
    "div",
    { key: `stage ${id}`, class: "strip-of" },
    h(
      "h3",
      null,
      `Stage ${id}${key.length ? `, by ${key.join(", ")}` : ""}: ${plural(total, "partition")}, `,
      bytes(list.reduce((sum, p) => sum + p.state_bytes, 0)),
    ),
    h("div", {
      class: "strip",
      tabindex: "0",
      role: "img",
      widget: strip,
      "aria-label": `Partitions of stage ${id}. Use the arrow keys to read them one by one.`,
      data: {
        cells,
        selected: index,
        onselect: (i) => {
          Object.assign(selected, { stage: id, index: i });
          redraw();
        },
      },
    }),
    h("p", { class: "about-partition", "aria-live": "polite" }, index < 0 && "Largest: ", describe(at, newest, job)),
    legend && h("p", { class: "legends" }, legend),
  );
}

function describe(p, newest, job) {
  const name =
    p.partitions > 1
      ? `Partitions ${p.partition} to ${p.partition + p.partitions - 1}, stored together`
      : `Partition ${p.partition}`;
  return [
    h("b", null, name),
    job.live && ` · ${p.worker || "no worker"}`,
    ` · ${bytes(p.state_bytes)} in ${plural(p.segments, "segment")} · `,
    p.watermark
      ? `watermark ${instant(p.watermark, job.now)}, ${duration(delay(p, newest))} behind the newest`
      : "no watermark yet",
  ];
}

const byNumber = new Intl.Collator("en", { numeric: true }).compare; // worker-2 before worker-10
const palette = 8; // colours for workers in the style sheet
const colorOf = (i) =>
  getComputedStyle(document.documentElement).getPropertyValue(i < 0 ? "--bad" : `--worker-${i % palette}`);

function byWorker(list, workers) {
  const index = new Map(workers.map((w, i) => [w, i])),
    colors = workers.map((_, i) => colorOf(i)),
    none = colorOf(-1);
  const cells = list.map((p) => ({
    partition: p.partition,
    partitions: p.partitions,
    fill: colors[index.get(p.worker)] ?? none,
    hatched: !p.worker,
    label: p.worker ? String(index.get(p.worker) + 1) : "",
  }));
  const waiting = list.filter((p) => !p.worker).reduce((n, p) => n + p.partitions, 0);
  return {
    cells,
    legend: waiting > 0 && h("b", { class: "bad" }, `■ ${plural(waiting, "partition")} without a worker`),
  };
}

function byShade(list, { shade, format }, newest) {
  const css = getComputedStyle(document.documentElement);
  const color = css.getPropertyValue("--accent"),
    ground = css.getPropertyValue("--line");
  const values = list.map((p) => shade(p, newest)),
    known = values.filter((v) => v !== null);
  const max = Math.max(...known, 0);
  const cells = list.map((p, i) => ({
    partition: p.partition,
    partitions: p.partitions,
    fill: `color-mix(in oklab, ${color} ${max > 0 ? Math.round((100 * values[i]) / max) : 0}%, ${ground})`,
  }));
  const legend = known.length
    ? ["0 ", h("span", { class: "ramp", "aria-hidden": "true" }), ` ${format(max)}`]
    : "Not known.";
  return { cells, legend };
}

/** @returns {import("../longtable.js").TableColumn[]} */
function splitColumns(job) {
  const position = (s) =>
    s.ended ? "read to its end" : s.idle ? "idle" : s.watermark ? instant(s.watermark, job.now) : "–";
  return [
    { name: "Split", width: "30%", text: (s) => s.id },
    { name: "Source", width: "13%", text: (s) => s.source },
    { name: "Worker", width: "15%", text: (s) => s.worker || (s.ended || !job.live ? "–" : "no worker") },
    { name: "Rows", width: "9%", number: true, text: (s) => count(s.rows), sort: (s) => s.rows },
    {
      name: "Unread",
      width: "9%",
      number: true,
      sort: (s) => s.lag_rows ?? s.lag_bytes,
      text: (s) => (s.lag_rows === null && s.lag_bytes !== null ? bytes(s.lag_bytes) : count(s.lag_rows)),
    },
    { name: "Lag", width: "9%", number: true, text: (s) => duration(s.lag_seconds), sort: (s) => s.lag_seconds },
    { name: "Watermark", width: "15%", text: position },
  ];
}
