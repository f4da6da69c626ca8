package web

import "embed"

// assets holds the static files of the UI. Only its folder vendor is generated; see
// bundle/build.js.
//
//go:embed assets
var assets embed.FS
