// Package scaffold writes the projects of sabot init: a job with sample data, a test, a Terraform
// configuration and a README. Given the survey of a database, the job is a mirror instead. The
// package never replaces a file.
//
// A project consists of the folders in templates that its language selects, of the folder python,
// or of the folder mirror and one of lake, views and inplace. The folder materialized has the
// database's own views. The folder aws is part of every Terraform configuration, and deploy.tmpl has
// the sections that the READMEs share. Every file there is a text/template whose name ends in .tmpl,
// which hides it from the Go and Terraform tools, and replaces the file of that name from an earlier
// folder. A configuration comes with a copy of the modules that it uses.
package scaffold

import (
	"bytes"
	"cmp"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"text/template"

	"github.com/sabot-stream/sabot/internal/cli/inplace"
	"github.com/sabot-stream/sabot/internal/cli/survey"
	"github.com/sabot-stream/sabot/internal/expr/strfunc"
	"github.com/sabot-stream/sabot/terraform/modules"
)

// modulesFolder is where a project keeps its copy of the Terraform modules.
const modulesFolder = "terraform/modules"

//go:embed all:templates
var templates embed.FS

// Language is the language of a project's job.
type Language string

// The languages.
const (
	SQL Language = "sql"
	Go  Language = "go"
)

// project is the data of the templates.
type project struct {
	Name     string
	Language Language
	Checkout string    // relative to the project, with slashes; empty if it uses a release
	Release  string    // the number of that release, or empty
	OnLambda bool      // otherwise the job is deployed as one container
	Database *mirrored // nil unless the job is a mirror
}

// Platform returns the name of the Terraform module that deploys the job.
func (p project) Platform() string {
	if p.OnLambda {
		return "lambda"
	}
	return "ecs"
}

// mirrored is the data of the templates for a project with a mirror.
type mirrored struct {
	*survey.Survey
	Mirror  string   // its name in SQL
	HasLake bool     // it copies its tables to Iceberg; otherwise clients create its views
	Steps   []string // the commands with which to try a project without a lake
	View    *view    // of the script; may be nil
	Example string   // the folder of some table in the lake; empty if there is none
	Size    string   // of the tables, for sabot cost

	InPlace *inplace.Migration // nil unless the job keeps the database's views in the database
}

// Write creates a project in dir, and returns the names of its files, with one name for the folder of
// the Terraform modules. If one of them exists, it writes none.
func Write(dir string, language Language, origin Origin) ([]string, error) {
	p, err := newProject(dir, language, origin)
	if err != nil {
		return nil, err
	}
	p.OnLambda = true
	return p.write(dir, "all", "aws", string(language))
}

// WritePython is like Write for a job in SQL that calls Python handlers.
func WritePython(dir string) ([]string, error) {
	p, err := newProject(dir, SQL, Origin{})
	if err != nil {
		return nil, err
	}
	return p.write(dir, "python")
}

// write creates the files from some folders of templates.
func (p project) write(dir string, folders ...string) ([]string, error) {
	files, err := p.render(folders)
	if err != nil {
		return nil, err
	}
	names := slices.Collect(maps.Keys(files))
	if slices.Contains(folders, "aws") {
		copied, err := modules.Files("bucket", p.Platform())
		if err != nil {
			return nil, err
		}
		for name, content := range copied {
			files[modulesFolder+"/"+name] = content
		}
		names = append(names, modulesFolder)
	}
	slices.Sort(names)
	existing := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, err := os.Lstat(filepath.Join(dir, name))
		return err != nil
	})
	if len(existing) > 0 {
		return nil, fmt.Errorf("%s already has %s, so nothing was written: name a new folder, as in sabot init orders",
			dir, strings.Join(existing, ", "))
	}
	for name, content := range files {
		if err := create(filepath.Join(dir, name), content); err != nil {
			return nil, err
		}
	}
	return names, nil
}

func newProject(dir string, language Language, origin Origin) (project, error) {
	dir, err := resolve(dir)
	p := project{Name: jobName(filepath.Base(dir)), Language: language}
	checkout := origin.Checkout
	switch {
	case err != nil:
		return p, err
	case origin.LacksCheckout():
		p.Checkout = DefaultCheckout
		return p, nil
	case checkout == "":
		p.Release = origin.release()
		return p, nil
	}
	if !isCheckout(checkout) {
		return p, fmt.Errorf("%s is not a clone of %s: pass the folder with its go.mod to --checkout", checkout, module)
	}
	if checkout, err = resolve(checkout); err != nil {
		return p, err
	}
	// A relative path stays valid on the machines of colleagues. Go requires it to begin with a dot.
	relative, err := filepath.Rel(dir, checkout)
	if p.Checkout = filepath.ToSlash(relative); !strings.HasPrefix(p.Checkout+"/", "../") {
		p.Checkout = "./" + p.Checkout
	}
	return p, err
}

// jobName derives a name that the Terraform modules accept.
func jobName(folder string) string {
	name := strings.Trim(regexp.MustCompile(`[^a-z0-9]+`).ReplaceAllString(strings.ToLower(folder), "-"), "-")
	return cmp.Or(strings.TrimRight(name[:min(len(name), 40)], "-"), "job")
}

// render returns the project's files by name.
func (p project) render(folders []string) (map[string][]byte, error) {
	functions := template.FuncMap{"shell": ShellWord, "literal": literal, "identifier": strfunc.QuoteIdentifier}
	files := map[string][]byte{}
	for _, folder := range folders {
		root := "templates/" + folder
		err := fs.WalkDir(templates, root, func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			t, err := template.New(d.Name()).Funcs(functions).ParseFS(templates, path, "templates/deploy.tmpl")
			if err != nil {
				return err
			}
			var b bytes.Buffer
			err = t.Execute(&b, p)
			files[strings.TrimSuffix(path[len(root)+1:], ".tmpl")] = b.Bytes()
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("render a %s project: %w", p.Language, err)
		}
	}
	return files, nil
}

// literal quotes a string for SQL.
func literal(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }

// ShellWord quotes a path for the shell, if it needs quotes.
func ShellWord(path string) string {
	if regexp.MustCompile(`^[\w./-]+$`).MatchString(path) {
		return path
	}
	return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}

func create(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	return errors.Join(err, f.Close())
}
