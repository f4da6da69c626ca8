// Columns for plots of a job's last hour.

const made = new WeakMap(); // by history and name

/** derived memoizes make for each history. */
export function derived(history, name, make) {
  if (!made.has(history)) made.set(history, new Map());
  const of = made.get(history);
  if (!of.has(name)) of.set(name, make(history));
  return of.get(name);
}

const restart = 5; // seconds; a longer pause between samples is drawn as a gap
const fewest = 3; // minimum seconds per point; over shorter intervals, commit timing dominates the rate

/**
 * samples returns a job's history for plots. Recent samples may cover a single commit, so short
 * samples are merged.
 */
export function samples(job) {
  return derived(job.history, "samples", () => {
    const sums = [];
    for (const s of job.history) {
      const last = sums.at(-1);
      if (last && last.seconds < fewest && s.at - s.seconds < last.at + restart) sums[sums.length - 1] = sum(last, s);
      else sums.push(s);
    }
    if (sums.length > 1 && sums.at(-1).seconds < fewest) sums.pop(); // it is still growing
    return sums;
  });
}

/** recent returns one sample for at least the last seconds of a history, or null if there is none. */
export function recent(job, seconds) {
  return derived(job.history, "recent", () => {
    let all = null;
    for (let i = job.history.length - 1; i >= 0 && !(all?.seconds >= seconds); i--) {
      all = all ? sum(job.history[i], all) : job.history[i];
    }
    return all;
  });
}

/** sum merges two adjacent samples. Gauges take the later value. */
function sum(a, b) {
  const added = Object.fromEntries(
    ["seconds", "checkpoints", "rows_in", "rows_out", "view_changes", "rows_dead", "rows_late"].map((f) => [
      f,
      a[f] + b[f],
    ]),
  );
  const names = new Set([...Object.keys(a.operators ?? {}), ...Object.keys(b.operators ?? {})]);
  const rows = (s, name, i) => s.operators?.[name]?.[i] ?? 0;
  const operators = Object.fromEntries([...names].map((n) => [n, [0, 1].map((i) => rows(a, n, i) + rows(b, n, i))]));
  const slowest = !b.slowest || length(a.slowest) > length(b.slowest) ? a.slowest : b.slowest;
  return { ...b, ...added, operators, slowest };
}

/** length returns the seconds from the start of a checkpoint to its commit. Lanes freeze while it aligns. */
export function length(snapshot) {
  return snapshot ? snapshot.align + snapshot.encode + snapshot.upload + snapshot.commit : 0;
}

/**
 * series returns the times of a history and a value of each sample. Where the job did not run, a null breaks
 * the line. For a running job, the line ends at the current value.
 * @param {(sample: any) => number | null} valueOf
 * @param {number | null} present
 * @returns {[number[], (number | null)[]]}
 */
export function series(job, name, valueOf, present = null) {
  return derived(job.history, name, () => {
    const times = [],
      values = [];
    for (const sample of samples(job)) {
      const begin = sample.at - sample.seconds,
        value = valueOf(sample) ?? null;
      if (times.length && begin > times.at(-1) + restart) {
        times.push((times.at(-1) + begin) / 2, begin);
        values.push(null, value);
      }
      times.push(sample.at);
      values.push(value);
    }
    const now = Date.parse(job.now) / 1000;
    if (job.live && present !== null && now > times.at(-1)) {
      times.push(now);
      values.push(present);
    }
    return [times, values];
  });
}
