package web

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"net/http"
	"path"
	"strings"
	"sync"
)

// contentTypes replaces package mime, whose table depends on the host.
var contentTypes = map[string]string{
	".html": "text/html; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".svg":  "image/svg+xml",
	".txt":  "text/plain; charset=utf-8",
}

// asset is a static file with its compressed form and ETag.
type asset struct {
	plain, gzipped []byte
	tag            string
}

// page serves the static files. Browsers must revalidate them on every load, so that they never mix
// two versions.
func page() http.Handler {
	var cache sync.Map // by name
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := strings.TrimPrefix(r.URL.Path, "/")
		if name == "" {
			name = "assets/index.html"
		}
		kind := contentTypes[path.Ext(name)]
		a, ok := cache.Load(name)
		if !ok && kind != "" {
			if body, err := assets.ReadFile(name); err == nil {
				a, _ = cache.LoadOrStore(name, newAsset(body))
				ok = true
			}
		}
		if !ok {
			http.NotFound(w, r)
			return
		}
		a.(*asset).send(w, r, kind)
	})
}

func acceptsGzip(r *http.Request) bool {
	return strings.Contains(r.Header.Get("Accept-Encoding"), "gzip")
}

func newAsset(body []byte) *asset {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	_, _ = z.Write(body) // writes to a buffer cannot fail
	_ = z.Close()
	return &asset{body, b.Bytes(), fmt.Sprintf(`"%x"`, sha256.Sum256(body))[:18] + `"`}
}

func (a *asset) send(w http.ResponseWriter, r *http.Request, kind string) {
	h := w.Header()
	h.Set("Content-Type", kind)
	h.Set("Cache-Control", "no-cache")
	h.Set("ETag", a.tag)
	h.Set("Vary", "Accept-Encoding")
	if r.Header.Get("If-None-Match") == a.tag {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	body := a.plain
	if acceptsGzip(r) {
		h.Set("Content-Encoding", "gzip")
		body = a.gzipped
	}
	_, _ = w.Write(body) // fails only if the client has disconnected
}
