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

// types has the content types of the page's files. Those of the standard library depend on the machine.
var types = map[string]string{
	".html": "text/html; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".svg":  "image/svg+xml",
	".txt":  "text/plain; charset=utf-8",
}

// asset is a file of the page, ready to be sent.
type asset struct {
	plain, packed []byte
	tag           string
}

// page serves the files of the page. Browsers ask each time whether theirs is current, so that a page never mixes
// the files of two versions.
func page() http.Handler {
	var cache sync.Map // by name
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := strings.TrimPrefix(r.URL.Path, "/")
		if name == "" {
			name = "assets/index.html"
		}
		kind := types[path.Ext(name)]
		a, ok := cache.Load(name)
		if !ok && kind != "" {
			if body, err := assets.ReadFile(name); err == nil {
				a, _ = cache.LoadOrStore(name, pack(body))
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

// packs reports whether a client accepts compressed replies.
func packs(r *http.Request) bool { return strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") }

func pack(body []byte) *asset {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	_, _ = z.Write(body) // to memory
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
	if packs(r) {
		h.Set("Content-Encoding", "gzip")
		body = a.packed
	}
	_, _ = w.Write(body) // the client has gone
}
