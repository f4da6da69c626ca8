// Numbers, sizes, durations and times as text. Unknown values are a dash. All times are in UTC, as in the
// logs and in `sabot status`.

const none = "–";
const grouped = new Intl.NumberFormat("en-US");

/** digits returns the integer part of a large number, and three digits of a small one. */
function digits(x) {
  if (x >= 100 || Number.isInteger(x)) return grouped.format(Math.round(x));
  return x >= 10 ? x.toFixed(1) : x.toFixed(2).replace(/\.?0+$/, "");
}

/** count formats a number of things: 9,312 or 15.2M. */
export function count(n) {
  if (n === null || n === undefined) return none;
  for (const [unit, size] of [
    ["T", 1e12],
    ["B", 1e9],
    ["M", 1e6],
    ["K", 1e3],
  ]) {
    if (Math.abs(n) >= size && Math.abs(n) >= 10_000) return short(n / size) + unit;
  }
  return digits(n);
}

function short(x) {
  return Math.abs(x) >= 100 ? x.toFixed(0) : x.toFixed(1);
}

/** exact formats all digits of a number. */
export function exact(n) {
  return n === null || n === undefined ? none : grouped.format(n);
}

/** plural returns a number with its noun: "1 row", "15.2M rows". */
export function plural(n, noun, nouns = noun + "s") {
  return `${count(n)} ${n === 1 ? noun : nouns}`;
}

/** bytes formats a size. */
export function bytes(n) {
  if (n === null || n === undefined) return none;
  for (const [unit, size] of [
    ["TiB", 2 ** 40],
    ["GiB", 2 ** 30],
    ["MiB", 2 ** 20],
    ["KiB", 2 ** 10],
  ]) {
    if (n >= size) return `${short(n / size)} ${unit}`;
  }
  return `${n} B`;
}

/** duration formats seconds with two units at most: 80 ms, 1.2 s, 4 min 10 s, 3 h, 25 years. */
export function duration(s) {
  if (s === null || s === undefined) return none;
  if (s < 0) return `-${duration(-s)}`;
  if (s === 0) return "0 s";
  if (s < 0.0995) return milliseconds(s);
  if (s < 9.95 && !Number.isInteger(s)) return `${s.toFixed(1)} s`;
  s = Math.round(s);
  if (s < 60) return `${s} s`;
  if (s < 3600) return pair(s, 60, "min", 1, "s");
  if (s < 86400) return pair(s, 3600, "h", 60, "min");
  if (s < 100 * 86400) return pair(s, 86400, "d", 3600, "h");
  const years = s / (365.25 * 86400);
  return years < 2 ? `${Math.round(s / 86400)} days` : `${Math.floor(years)} years`;
}

/** milliseconds formats seconds, exactly if there is less than one. */
export function milliseconds(s) {
  return s > 0 && s < 1 ? `${Math.max(1, Math.round(s * 1000))} ms` : duration(s);
}

function pair(s, large, largeName, small, smallName) {
  const rest = Math.floor((s % large) / small);
  return `${Math.floor(s / large)} ${largeName}${rest ? ` ${rest} ${smallName}` : ""}`;
}

/** age formats seconds without a fraction, for numbers that change all the time: 0 s, 4 min 10 s. */
export function age(s) {
  return s === null || s === undefined ? none : duration(Math.floor(s));
}

/** roughly formats seconds compactly, with one unit: 4 min. */
export function roughly(s) {
  return s < 60 ? duration(Math.round(s)) : duration(s).split(" ").slice(0, 2).join(" ");
}

/** percent formats a fraction from 0 to 1. */
export function percent(fraction) {
  return fraction === null || fraction === undefined ? none : `${Math.round(100 * fraction)} %`;
}

/** seconds converts an RFC 3339 time to Unix seconds. Numbers pass through. */
function seconds(at) {
  return typeof at === "number" ? at : Date.parse(at) / 1000;
}

/** clock formats a time of day: 03:12:40. */
export function clock(at) {
  return at === null || at === undefined ? none : new Date(seconds(at) * 1000).toISOString().slice(11, 19);
}

/** instant formats a time, with its date unless that is the date of now. */
export function instant(at, now = Date.now() / 1000) {
  if (at === null || at === undefined || at === "") return none;
  const text = new Date(seconds(at) * 1000).toISOString();
  const today = new Date(seconds(now) * 1000).toISOString().slice(0, 10);
  return text.startsWith(today) ? text.slice(11, 19) : `${text.slice(0, 10)} ${text.slice(11, 19)}`;
}

/** day formats a time compactly: 03:12:40 today, and 2026-12-24 on other days. */
export function day(at, now) {
  return instant(at, now).split(" ")[0];
}

/** since returns the seconds from at until now, both as RFC 3339. */
export function since(at, now) {
  return Math.max(0, seconds(now) - seconds(at));
}
