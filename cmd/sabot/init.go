package main

import (
	"fmt"
	"io"
	"path/filepath"

	"github.com/sabot-stream/sabot/internal/cli/scaffold"
)

type initCmd struct {
	Dir      string `arg:"" optional:"" default:"." help:"Folder of the project, which also names the job (default: the current folder)."`
	Language string `help:"Language of the job: sql, yaml or go (default ${default})." enum:"sql,yaml,go" default:"sql" placeholder:"NAME"`
	Checkout string `help:"Clone of Sabot's repository, for the Go module and the Terraform modules (default: the one that contains this program or the project, or is next to the project)." placeholder:"DIR"`
}

// Run writes the project, and prints the next commands.
func (c initCmd) Run(w io.Writer) error {
	if c.Checkout == "" {
		c.Checkout = scaffold.FindCheckout(c.Dir)
	}
	files, err := scaffold.Write(c.Dir, scaffold.Language(c.Language), c.Checkout)
	if err != nil {
		return err
	}
	for _, name := range files {
		fmt.Fprintln(w, "created", filepath.Join(c.Dir, name))
	}
	if c.Checkout == "" {
		fmt.Fprintln(w, "\nFound no clone of Sabot, so the project refers to the published repository. "+
			"To use a clone, pass --checkout.")
	}
	fmt.Fprint(w, "\nRun the job:\n\n")
	if c.Dir != "." {
		fmt.Fprintln(w, "    cd", scaffold.ShellWord(c.Dir))
	}
	if c.Language == string(scaffold.Go) {
		fmt.Fprintln(w, "    go mod tidy\n    go run . --until-idle")
	} else {
		fmt.Fprintf(w, "    sabot run job.%s --until-idle\n", c.Language)
	}
	if c.Language == string(scaffold.SQL) {
		fmt.Fprint(w, "\nTest it:\n\n    sabot test job.sql job.slt\n")
	}
	_, err = fmt.Fprintln(w, "\nREADME.md says how to read the results, test the job and deploy it.")
	return err
}
