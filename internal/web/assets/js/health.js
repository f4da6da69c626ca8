// Summarizes a job's health in one sentence.

import { age, duration, exact, instant, plural, roughly, since } from "./format.js";

/** Shape and word of each state, so that it never depends on a colour. */
export const states = {
  running: { mark: "●", word: "Running", tone: "good" },
  slow: { mark: "▲", word: "Slow", tone: "warn" },
  degraded: { mark: "▲", word: "Degraded", tone: "warn" },
  failed: { mark: "✕", word: "Failed", tone: "bad" },
  stuck: { mark: "■", word: "Stuck", tone: "bad" },
  stopped: { mark: "❚❚", word: "Stopped", tone: "calm" },
  finished: { mark: "✓", word: "Finished", tone: "calm" },
  past: { mark: "↺", word: "Earlier", tone: "calm" },
  unknown: { mark: "?", word: "Not answering", tone: "warn" },
};

/**
 * verdict returns the sentence about a job, and the reasons that its coordinator gives.
 * @returns {{sentence: string, reasons: string[]}}
 */
export function verdict(job) {
  const { status, summary, now } = job;
  const last = `checkpoint ${exact(status.epoch)} of ${instant(summary.committed_at, now)}`;
  switch (job.state) {
    case "failed":
      return { sentence: `${status.failure.summary} at ${instant(status.failure.last_at, now)}.`, reasons: [] };
    case "degraded":
      return { sentence: "It is running, but needs attention.", reasons: status.slow };
    case "stuck":
      return {
        sentence:
          status.stuck.length > 1
            ? `${status.stuck.length} things keep it from making progress.`
            : "Something keeps it from making progress.",
        reasons: status.stuck.concat(status.slow),
      };
    case "slow":
      return { sentence: `It makes progress, but not at full speed. ${pace(job)}`, reasons: status.slow };
    case "stopped":
      return {
        sentence: `No process runs it. When it is started again, it resumes from ${last}.`,
        reasons: status.slow,
      };
    case "finished":
      return {
        sentence: `It read all its input and published all results. It took ${duration(
          since(summary.started_at, summary.finished_at ?? summary.committed_at),
        )}, until ${instant(summary.finished_at, now)}.`,
        reasons: [],
      };
    case "unknown":
      return {
        sentence: `The bucket does not show whether the job is running. It has not finished, and last committed ${age(
          status.commit_age_seconds,
        )} ago.`,
        reasons: status.slow,
      };
  }
  return { sentence: pace(job), reasons: [] };
}

const behind = 10; // seconds of lag that are worth mentioning

/** stateOf returns the state to show. A job whose lag grows is slow, even if no stage is a bottleneck. */
export function stateOf(job) {
  return job.state === "running" && backlogOf(job)?.grows ? "slow" : job.state;
}

/** pace describes whether a running job keeps up with its input. */
function pace(job) {
  const { status, summary } = job;
  if (status.ended) {
    return summary.outputs_waiting > 0
      ? `All input has been read. ${plural(summary.outputs_waiting, "output")} still to be published.`
      : "All input has been read.";
  }
  const { rows, seconds } = lagOf(job);
  if (seconds === null && rows === null) return "It reads its input. How much is left is not known.";
  const backlog = backlogOf(job);
  if (!backlog) return "It keeps up with its input.";
  const text = `It is ${seconds === null ? plural(rows, "row") : duration(seconds)} behind its input`;
  if (backlog.grows) return `${text}, and falls further behind.`;
  return backlog.lasts < 30 * 86400 ? `${text}, and needs about ${roughly(backlog.lasts)} to catch up.` : `${text}.`;
}

/**
 * backlogOf says whether the lag grows, and for how many seconds it will last. It returns null if the
 * lag is unknown, or not worth mentioning.
 */
function backlogOf(job) {
  const { rows, seconds } = lagOf(job);
  if (seconds === null ? !rows : seconds < behind) return null;
  const lag = seconds ?? rows;
  const change = trend(job, seconds === null ? "lag_rows" : "lag_seconds");
  return { grows: change * 60 > 0.01 * lag, lasts: change < 0 ? lag / -change : Infinity };
}

/** trend returns the change in lag per second, by comparing the last minute with the minute before. */
function trend(job, field) {
  const known = job.history.filter((s) => s.at >= job.history.at(-1).at - 120 && s[field] !== null);
  const half = Math.floor(known.length / 2);
  const mean = (list, of) => list.reduce((sum, s) => sum + of(s), 0) / list.length;
  const [before, after] = [known.slice(0, half), known.slice(half)];
  const span = half && mean(after, (s) => s.at) - mean(before, (s) => s.at);
  return span < 4 ? 0 : (mean(after, (s) => s[field]) - mean(before, (s) => s[field])) / span;
}

/**
 * lagOf returns the known backlog: the unread rows of all sources, and the age of the
 * oldest row. If no worker is reading, the values are from the last commit.
 * @returns {{rows: number | null, seconds: number | null}}
 */
export function lagOf(job) {
  if (job.status.ended) return { rows: 0, seconds: null };
  const known = (field) => job.graph.map((n) => n[field]).filter((x) => x !== null && x !== undefined);
  const rows = known("lag_rows"),
    seconds = known("lag_seconds"),
    last = job.history.at(-1);
  if (last && !rows.length && !seconds.length) return { rows: last.lag_rows, seconds: last.lag_seconds };
  return {
    rows: rows.length ? rows.reduce((a, b) => a + b, 0) : null,
    seconds: seconds.length ? Math.max(...seconds) : null,
  };
}
