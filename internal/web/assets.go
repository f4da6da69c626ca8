package web

import "embed"

// assets holds the static files of the UI. Only its folder vendor is generated; see
// bundle/build.js.
//
// The UI consists of plain modules, because a framework would need Node to build Sabot, or generated
// files that cannot be reviewed. Libraries draw the plots and graphs, and edit SQL. Graphs are not on a
// canvas, which the keyboard and screen readers cannot reach. The page needs a browser of 2024 or later.
//
//go:embed assets
var assets embed.FS
