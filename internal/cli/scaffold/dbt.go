package scaffold

import (
	_ "embed" // for the macros
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// dbtMacros is not among the templates, because Jinja has the same delimiters as text/template.
//
//go:embed dbtmacros.sql
var dbtMacros []byte

// WriteDbt adds the macros that make each model a client view to the dbt project in dir. It returns the name of
// the file, and fails if that exists.
func WriteDbt(dir string) (string, error) {
	if _, err := os.Stat(filepath.Join(dir, "dbt_project.yml")); errors.Is(err, os.ErrNotExist) {
		return "", fmt.Errorf("%s has no dbt_project.yml: name the folder of a dbt project, or create one with dbt init", dir)
	}
	name := filepath.Join("macros", "sabot.sql")
	if _, err := os.Lstat(filepath.Join(dir, name)); err == nil {
		return "", fmt.Errorf("%s already has %s, so nothing was written: delete it to get the current macros", dir, name)
	}
	return name, create(filepath.Join(dir, name), dbtMacros)
}
