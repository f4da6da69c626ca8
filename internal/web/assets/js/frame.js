// The page shell: navigation, job health and connection status.

import { link } from "./address.js";
import { h } from "./dom.js";
import { clock, duration, exact, instant } from "./format.js";
import { states, verdict } from "./health.js";
import { hasToken, keepToken } from "./server.js";
import { views } from "./views.js";
import { jobs } from "./views/jobs.js";

export const frame = { draw, title };

/** title returns the text of the browser's tab, and gives the tab an icon for the job's state. */
function title({ address, job, failing }) {
  const state = failing ? { mark: "⚠", word: "No answer", tone: "warn" } : states[job?.state];
  const fill = { good: "1a7f4b", warn: "c77700", bad: "c62828" }[state?.tone] ?? "5c6570";
  const icon = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16"><path fill="#${fill}" d="${
    state?.tone === "bad"
      ? "M1 1h14v14H1z"
      : state?.tone === "warn"
        ? "M8 0l8 15H0z"
        : "M8 1a7 7 0 1 0 0 14A7 7 0 1 0 8 1z"
  }"/></svg>`;
  const tab = document.querySelector("link[rel=icon]"),
    href = `data:image/svg+xml,${encodeURIComponent(icon)}`;
  if (tab.href !== href) tab.href = href;
  if (!address.job) return "Sabot";
  return `${state ? `${state.mark} ${state.word}: ` : ""}${address.job} – Sabot`;
}

function draw(page) {
  const { address, job, jobs: list, failing, locked } = page;
  return [
    h(
      "header",
      { key: "top", class: "top" },
      h("a", { class: "home", href: "#/" }, h("span", { class: "logo", "aria-hidden": "true" }), "Sabot"),
      address.job && h("span", { class: "job" }, address.job),
      address.job && list?.jobs.length > 1 && h("a", { href: "#/" }, `all ${list.jobs.length} jobs`),
      h("span", { class: "bucket", title: list?.bucket }, h("bdi", { dir: "ltr" }, list?.bucket)),
      job && !failing && h("span", { class: "clock" }, address.query.at ? "" : `${clock(job.now)} UTC`),
    ),
    page.outdated &&
      h(
        "div",
        { key: "outdated", class: "notice warn", role: "status" },
        "▲ The process has another version now. ",
        h("a", { href: location.pathname, onclick: () => location.reload() }, "Reload the page"),
        " to get that version's.",
      ),
    failing && !locked && silence(failing, Boolean(job ?? list)),
    locked ? gate(page) : h("main", { key: "main", class: failing ? "stale" : "" }, content(page)),
  ];
}

/** silence draws the banner for an unreachable server. */
function silence(failing, shown) {
  return h(
    "div",
    { key: "silence", class: "notice bad", role: "alert" },
    h("b", null, "⚠ No answer"),
    ` from ${location.host} for ${duration(Math.round((Date.now() - failing) / 1000))}, since ${clock(
      failing / 1000,
    )} UTC. `,
    shown && "Below is the last known state. ",
    "The page reconnects automatically.",
  );
}

/** gate prompts for the read token. */
function gate({ jobs: _, feed }) {
  const submit = (event) => {
    event.preventDefault();
    keepToken(new FormData(event.target).get("token"));
    feed.refresh();
  };
  return h(
    "main",
    { key: "gate", class: "gate" },
    h(
      "form",
      { class: "panel", onsubmit: submit },
      h("h1", null, "This page needs a token"),
      hasToken() && h("p", { class: "bad", role: "alert" }, "■ The process does not accept this token."),
      h(
        "p",
        null,
        "Use the token from ",
        h("code", null, "--http-token-file"),
        " or ",
        h("code", null, "$SABOT_HTTP_TOKEN"),
        ", with which the process was started. The browser keeps it until this tab is closed.",
      ),
      h(
        "label",
        null,
        "Token",
        h("input", { name: "token", type: "password", required: true, autofocus: true, autocomplete: "off" }),
      ),
      h("button", { class: "main" }, "Open"),
    ),
  );
}

function content(page) {
  const { address, job, error, view } = page;
  if (!address.job) return jobs(page);
  if (!job) {
    return (
      error &&
      h(
        "section",
        { class: "panel empty" },
        h("h1", null, `Job "${address.job}" cannot be shown`),
        h("p", null, error.message),
        h("p", null, h("a", { href: "#/" }, "All jobs of this bucket")),
      )
    );
  }
  const offered = Object.entries(views).filter(([, v]) => v === view || (v.appliesTo?.(job) ?? true));
  return [
    error && h("div", { key: "error", class: "notice warn", role: "alert" }, `▲ ${error.message}`),
    address.query.at && past(page),
    job.state !== "past" && health(job),
    h(
      "nav",
      { key: "views", "aria-label": "Views" },
      offered.map(([name, v]) =>
        h(
          "a",
          {
            href: link(address.job, name, { at: address.query.at }),
            "aria-current": v === view ? "page" : null,
          },
          v.title,
          v.badge?.(job),
        ),
      ),
    ),
    h("div", { key: `view ${view.title}`, class: "view" }, view.draw(page)),
  ];
}

/** past draws the banner for an earlier checkpoint. */
function past({ address, job }) {
  const pin = job.checkpoints.find((p) => p.id === address.query.at);
  return h(
    "div",
    { key: "past", class: "notice past" },
    h(
      "span",
      null,
      h("b", null, `↺ As of ${instant(job.summary.committed_at, job.now)}`),
      ` (checkpoint ${exact(job.status.epoch)}${
        pin?.name ? `, savepoint "${pin.name}"` : ""
      }). The job may have gone on since.`,
    ),
    h(
      "span",
      { class: "actions" },
      h("a", { href: link(address.job, "checkpoints", { compare: address.query.at }) }, "Compare with now"),
      h("a", { class: "main", href: link(address.job, address.view) }, "Back to now"),
    ),
  );
}

function health(job) {
  const { mark, word, tone } = states[job.state] ?? states.unknown;
  const { sentence, reasons } = verdict(job);
  const { stuck, failure, building, problems = [], warnings = [] } = job.status;
  const item = (label, tone, text) => h("li", null, h("b", { class: tone }, label), h("span", null, text));
  const items = [
    ...(building ? [item("build", "calm", `${building.results.join(", ")} (${building.progress})`)] : []),
    ...reasons.map((r) => (stuck.includes(r) ? item("stuck", "bad", r) : item("slow", "warn", r))),
    ...problems.map((p) => item("check", "warn", p)),
    ...warnings.slice(-5).map((w) => item("input", "warn", w)),
  ];
  const shade = tone === "calm" && problems.length ? "warn" : tone;
  return h(
    "section",
    { key: "health", class: `health ${shade}`, "aria-label": "Health", role: "status" },
    h(
      "p",
      null,
      h("strong", null, h("span", { class: "mark", "aria-hidden": "true" }, mark), word),
      h("span", null, sentence),
    ),
    failure && [
      h("pre", { class: "error", tabindex: "0" }, failure.error),
      h("p", null, h("b", null, "What to do"), h("span", null, failure.remedy)),
    ],
    items.length > 0 && h("ul", null, items),
  );
}
