// Package sbom generates an SPDX 2.3 bill of materials from a Go program's build information, so it
// lists exactly the linked modules.
package sbom

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"regexp"
	"runtime/debug"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/deploy/internal/program"
)

// MediaType identifies SPDX JSON.
const MediaType = "application/spdx+json"

type document struct {
	Version       string         `json:"spdxVersion"`
	DataLicense   string         `json:"dataLicense"`
	ID            string         `json:"SPDXID"`
	Name          string         `json:"name"`
	Namespace     string         `json:"documentNamespace"`
	Creation      creation       `json:"creationInfo"`
	Packages      []pkg          `json:"packages"`
	Relationships []relationship `json:"relationships"`
}

type creation struct {
	Created  string   `json:"created"`
	Creators []string `json:"creators"`
}

type pkg struct {
	Name          string     `json:"name"`
	ID            string     `json:"SPDXID"`
	Version       string     `json:"versionInfo,omitempty"`
	Download      string     `json:"downloadLocation"`
	FilesAnalyzed bool       `json:"filesAnalyzed"`
	External      []external `json:"externalRefs"`
}

type external struct {
	Category string `json:"referenceCategory"`
	Type     string `json:"referenceType"`
	Locator  string `json:"referenceLocator"`
}

type relationship struct {
	From string `json:"spdxElementId"`
	Type string `json:"relationshipType"`
	To   string `json:"relatedSpdxElement"`
}

// Of returns a program's SBOM as JSON.
func Of(p program.Program) ([]byte, error) {
	d := document{
		Version:     "SPDX-2.3",
		DataLicense: "CC0-1.0",
		ID:          "SPDXRef-DOCUMENT",
		Name:        p.Name + "-" + p.OS + "-" + p.Arch,
		Creation:    creation{p.Time.UTC().Format(time.RFC3339), []string{"Tool: github.com/sabot-stream/sabot/deploy"}},
	}
	main := module(&p.Info.Main)
	d.Packages = []pkg{main, standardLibrary(p.Info.GoVersion)}
	for _, m := range p.Info.Deps {
		d.Packages = append(d.Packages, module(m))
	}
	d.Relationships = []relationship{{d.ID, "DESCRIBES", main.ID}}
	for _, m := range d.Packages[1:] {
		d.Relationships = append(d.Relationships, relationship{main.ID, "DEPENDS_ON", m.ID})
	}
	// SPDX requires a unique namespace. A content hash is also reproducible.
	content, err := json.Marshal(d)
	if err != nil {
		return nil, err
	}
	d.Namespace = fmt.Sprintf("https://github.com/sabot-stream/sabot/spdx/%s-%x", d.Name, sha256.Sum256(content))
	return json.MarshalIndent(d, "", "  ")
}

// notInID matches the characters that an SPDX identifier cannot have.
var notInID = regexp.MustCompile(`[^a-zA-Z0-9.-]+`)

func module(m *debug.Module) pkg {
	version := m.Version
	if m.Replace != nil && m.Replace.Version != "" {
		return module(m.Replace)
	}
	if version == "(devel)" {
		version = ""
	}
	return golang(m.Path, version)
}

func standardLibrary(version string) pkg {
	version, _, _ = strings.Cut(strings.TrimPrefix(version, "go"), " ") // without experiments
	return golang("stdlib", version)
}

func golang(path, version string) pkg {
	locator := "pkg:golang/" + path
	if version != "" {
		locator += "@" + strings.ReplaceAll(version, "+", "%2B")
	}
	return pkg{
		Name:     path,
		ID:       "SPDXRef-" + notInID.ReplaceAllString(path, "-"),
		Version:  version,
		Download: "NOASSERTION",
		External: []external{{"PACKAGE-MANAGER", "purl", locator}},
	}
}
