// The URL fragment holds the view state, so that links can be shared:
//
//	#/JOB/VIEW?at=CHECKPOINT&operator=NAME
//
// Views may add their own parameters.

/** @typedef {{job: string, view: string, query: Object<string, string>}} Address */

/** address parses the URL. @returns {Address} */
export function address() {
  const [, path, query] = location.hash.match(/^#?\/?([^?]*)(.*)/);
  const [job = "", view = ""] = path.split("/").map(decode);
  return { job, view: view || "overview", query: Object.fromEntries(new URLSearchParams(query)) };
}

/** decode tolerates a stray percent sign, as in a link that was cut short. */
function decode(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/** link returns the URL of a view. Parameters that are empty are left out. */
export function link(job, view = "overview", query = {}) {
  const given = Object.entries(query).filter(([, v]) => v !== undefined && v !== null && v !== "");
  const text = new URLSearchParams(given).toString();
  const path = view === "overview" ? encodeURIComponent(job) : `${encodeURIComponent(job)}/${view}`;
  return `#/${path}${text ? "?" + text : ""}`;
}

/** change replaces some parameters of the URL without a new entry in the browser's history. */
export function change(query) {
  const now = address();
  history.replaceState(null, "", link(now.job, now.view, { ...now.query, ...query }));
  dispatchEvent(new HashChangeEvent("hashchange"));
}
