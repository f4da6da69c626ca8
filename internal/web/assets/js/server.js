// Requests to the process that serves the page.

import { h } from "./dom.js";
import { session } from "./storage.js";

/** Refused is an error response from the server. */
export class Refused extends Error {
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

const requestTimeout = 8000; // milliseconds
const slot = "sabot-token";

/** keepToken keeps the token for reading until this tab is closed. */
export function keepToken(token) {
  session.set(slot, token);
}

/** hasToken reports whether a token is kept. */
export function hasToken() {
  return session.get(slot) !== null;
}

const controlSlot = "sabot-control-token";

/** keepControlToken keeps the token from the address that the process has printed, until this tab is closed. */
export function keepControlToken(token) {
  session.set(controlSlot, token);
}

/** controlTokenField returns the part of a form that supplies the control token. It asks only if none is kept. */
export function controlTokenField(props) {
  const kept = session.get(controlSlot);
  if (kept) return h("input", { key: "kept", name: "token", type: "hidden", value: kept });
  return h(
    "label",
    { key: "asked" },
    "Control token, from --token-file or $SABOT_TOKEN ",
    h("input", { name: "token", type: "password", required: true, autocomplete: "off", ...props }),
  );
}

/** jobPath returns the path of a job's resource. */
export function jobPath(job, rest = "", query = {}) {
  const given = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) {
    for (const v of [value].flat()) if (v !== undefined && v !== null) given.append(name, v);
  }
  const text = given.toString();
  return `/v1/jobs/${encodeURIComponent(job)}${rest}${text ? "?" + text : ""}`;
}

/** read returns the reply to a GET request. It throws Refused, or another error if there is no answer. */
export async function read(path) {
  const token = session.get(slot);
  return answer(
    await fetch(path, {
      headers: token ? { Authorization: `Bearer ${token}` } : {},
      cache: "no-store",
      signal: AbortSignal.timeout(requestTimeout),
    }),
  );
}

/** act requests an action, such as a savepoint, with the control token. */
export async function act(job, action, body, token) {
  const response = await fetch(jobPath(job, `/${action}`), {
    method: "POST",
    headers: { Authorization: `Bearer ${token}`, "Content-Type": "application/json" },
    body: JSON.stringify(body),
  });
  if (response.status === 401) keepControlToken(null); // another process has issued it
  return answer(response);
}

async function answer(response) {
  // The HTTP server or a proxy refuses a long URL in plain text, which is not an outage.
  if ([414, 431].includes(response.status)) {
    throw new Refused(400, "the request is too long for the page: for a long query, use sabot sql");
  }
  const text = await response.text();
  let body;
  try {
    body = JSON.parse(text);
  } catch {
    // not from Sabot, but from a proxy in front of it
    throw new Error(text.trim() || response.statusText);
  }
  if (!response.ok) throw new Refused(response.status, body.error);
  return body;
}
