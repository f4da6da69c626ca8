// Rows per second. A reply has totals as of the last commit, so a rate is the difference between two replies
// divided by the time between their commits. Until there are enough replies, the history is used.

import { recent } from "./history.js";

/** allViews stands for an operator whose input is the changes of all materialized views. */
export const allViews = Symbol("views");

const span = 10; // seconds over which rates are averaged

/** @typedef {{in: number, out: number}} Rate rows per second into and out of an operator */

export class Rates {
  #seen = []; // replies with different commits, oldest first
  #run = "";

  /** add takes a job's latest reply. */
  add(job) {
    const at = Date.parse(job.summary.committed_at) / 1000;
    const run = `${job.status.job} ${job.status.run} ${job.status.term}`;
    if (run !== this.#run || at < (this.#seen.at(-1)?.at ?? 0)) this.#seen = [];
    this.#run = run;
    if (at === this.#seen.at(-1)?.at) return;
    const rows = new Map(job.graph.map((n) => [n.name, [n.rows_in, n.rows_out]]));
    rows.set(allViews, [job.summary.view_changes, 0]);
    this.#seen.push({ at, rows });
    while (this.#seen.length > 2 && this.#seen[1].at <= at - span) this.#seen.shift();
  }

  /** of returns the present rate of an operator. @returns {Rate | null} null if it is not known */
  of(job, name) {
    if (job.state === "unknown") return null;
    const sample = recent(job, span),
      rows = sample?.operators && (name === allViews ? [sample.view_changes, 0] : (sample.operators[name] ?? [0, 0]));
    if (job.state !== "past" && (!job.live || pauses(job, sample))) return { in: 0, out: 0 };
    const first = this.#seen[0],
      last = this.#seen.at(-1);
    if (job.live && last?.at >= first?.at + span / 2 && first.rows.has(name) && last.rows.has(name)) {
      const seconds = last.at - first.at,
        [a, b] = [first.rows.get(name), last.rows.get(name)];
      return { in: (b[0] - a[0]) / seconds, out: (b[1] - a[1]) / seconds };
    }
    return rows ? { in: rows[0] / sample.seconds, out: rows[1] / sample.seconds } : null;
  }

  /** total returns the rate at which the whole job reads and passes rows to sinks. @returns {Rate | null} */
  total(job) {
    const sum = { in: 0, out: 0 };
    for (const n of job.graph) {
      const rate = this.of(job, n.name);
      if (!rate) return null;
      if (n.inputs.length === 0) sum.in += rate.out;
      if (isSink(n) || n.kind === "mirror") sum.out += rate.in;
    }
    return sum;
  }
}

/** pauses reports whether the job is idle: it has no workers, or its next commit is overdue. */
function pauses(job, sample) {
  if (job.status.workers.length === 0) return true;
  const usual = sample ? sample.seconds / Math.max(1, sample.checkpoints) : span;
  return job.status.commit_age_seconds > 5 + 3 * usual;
}

/**
 * isResult reports whether an operator is measured by its input, because it need not emit anything.
 */
export const isResult = (node) => isSink(node) || node.kind === "view";

/** isSink reports whether an operator passes its rows out of the job. */
export function isSink(node) {
  return node.kind === "sink" || node.kind === "immediate";
}
