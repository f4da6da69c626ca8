package web

import "embed"

// assets holds the static files of the UI, which has no build step.
//
//go:embed assets
var assets embed.FS
