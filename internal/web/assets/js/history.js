// Columns for plots of a job's last hour.

const made = new WeakMap(); // by history and name

/** derived returns what make computes from a history, once for each history that the process has sent. */
export function derived(history, name, make) {
  if (!made.has(history)) made.set(history, new Map());
  const of = made.get(history);
  if (!of.has(name)) of.set(name, make(history));
  return of.get(name);
}

const restart = 5; // seconds without samples that a quick restart takes: longer ones are a gap in the line
const fewest = 3; // seconds of a point; in less, the moments of two commits say more than the rows between them

/**
 * samples returns a job's history for plots. The newest samples may be those of single commits, so short ones are
 * added up.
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

/** sum returns a sample for the time of two adjacent ones. What is not a rate is as of the later one. */
function sum(a, b) {
  const added = Object.fromEntries(
    ["seconds", "checkpoints", "rows_in", "rows_out", "rows_dead", "rows_late"].map((f) => [f, a[f] + b[f]]),
  );
  const names = new Set([...Object.keys(a.operators ?? {}), ...Object.keys(b.operators ?? {})]);
  const rows = (s, name, i) => s.operators?.[name]?.[i] ?? 0;
  const operators = Object.fromEntries([...names].map((n) => [n, [0, 1].map((i) => rows(a, n, i) + rows(b, n, i))]));
  const slowest = !b.slowest || length(a.slowest) > length(b.slowest) ? a.slowest : b.slowest;
  return { ...b, ...added, operators, slowest };
}

/** length returns the seconds from the start of a checkpoint to its commit. Lanes freeze while it aligns. */
export function length(cut) {
  return cut ? cut.align + cut.encode + cut.upload + cut.commit : 0;
}

/**
 * series returns the times of a history and a value of each sample. Where the job did not run, a null breaks
 * the line. Of a running job, the line ends with what is true now.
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
