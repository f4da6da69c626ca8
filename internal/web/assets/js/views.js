// The views of a job, by their names in the URL, in the order of the navigation. A view has a
// title, draw(page), which returns its content, and optionally wants(address, job), the paths to
// request with the seconds between two requests, badge(job), a number next to the title, and
// appliesTo(job), without which the navigation always has it.

import * as actions from "./views/actions.js";
import * as checkpoints from "./views/checkpoints.js";
import * as deadLetters from "./views/deadletters.js";
import * as incidents from "./views/incidents.js";
import * as output from "./views/output.js";
import * as overview from "./views/overview.js";
import * as partitions from "./views/partitions.js";
import * as query from "./views/query.js";
import * as state from "./views/state.js";
import * as tables from "./views/tables.js";

export const views = {
  overview: overview,
  tables: tables,
  output: output,
  incidents: incidents,
  partitions: partitions,
  checkpoints: checkpoints,
  "dead-letters": deadLetters,
  state: state,
  query: query,
  actions: actions,
};
