package python

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// Handler names an object in a Python module. The zero value names none.
type Handler struct {
	Name string `json:"name"` // as in "fraud:score" or "app.rules:Rules.score"
	// Folder is searched for the module before the interpreter's path. It is absolute, or empty.
	Folder string `json:"folder"`
}

var handlerName = regexp.MustCompile(`^[\pL_][\pL\pN_.]*:[\pL_][\pL\pN_.]*$`)

// NewHandler checks the name of a handler in a script. If that is not a local file, only the interpreter's path
// is searched.
func NewHandler(name, script string) (Handler, error) {
	if !handlerName.MatchString(name) {
		return Handler{}, errors.New("a handler is a module and a name in it, as in 'fraud:score' for fraud.py")
	}
	h := Handler{Name: name}
	// These stand for scripts without a file. A producer of input could create a file with such a name.
	if strings.HasPrefix(script, "<") || strings.HasPrefix(script, "env:") {
		return h, nil
	}
	if info, err := os.Stat(script); err == nil && info.Mode().IsRegular() {
		h.Folder, _ = filepath.Abs(filepath.Dir(script)) // without a working folder, it stays empty
	}
	return h, nil
}
