package web

import "embed"

// assets holds the page: plain files, which the browser loads as they are. index.html is the page itself, and
// refers to the others by the path /assets/.
//
//go:embed assets
var assets embed.FS
