// Command schemas writes testdata/schemas.json: JSON schemas of the resources in the chart, made
// from the API descriptions of Kubernetes and KEDA. Run it in the folder above to move to newer
// versions.
//
//	go run ./schemas
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Go modules that contain the API specifications.
const (
	kubernetes = "k8s.io/kubernetes@v1.37.2"
	keda       = "github.com/kedacore/keda/v2@v2.20.0"
)

// kinds maps the chart's resource kinds to their OpenAPI definitions.
var kinds = map[string]string{
	"ConfigMap":           "io.k8s.api.core.v1.ConfigMap",
	"Deployment":          "io.k8s.api.apps.v1.Deployment",
	"NetworkPolicy":       "io.k8s.api.networking.v1.NetworkPolicy",
	"PodDisruptionBudget": "io.k8s.api.policy.v1.PodDisruptionBudget",
	"Secret":              "io.k8s.api.core.v1.Secret",
	"Service":             "io.k8s.api.core.v1.Service",
	"ServiceAccount":      "io.k8s.api.core.v1.ServiceAccount",
}

const reference = "#/definitions/"

type object = map[string]any

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run() error {
	api, err := module(kubernetes)
	if err != nil {
		return err
	}
	var described struct{ Definitions map[string]any }
	if err := load(filepath.Join(api, "api", "openapi-spec", "swagger.json"), &described); err != nil {
		return err
	}
	out := map[string]any{}
	for kind, name := range kinds {
		out[kind] = object{"$ref": reference + name}
		collect(name, described.Definitions, out)
	}
	crds, err := module(keda)
	if err != nil {
		return err
	}
	var crd struct {
		Spec struct {
			Versions []struct {
				Schema struct{ OpenAPIV3Schema object }
			}
		}
	}
	if err := load(filepath.Join(crds, "config", "crd", "bases", "keda.sh_scaledobjects.yaml"), &crd); err != nil {
		return err
	}
	out["ScaledObject"] = strict(crd.Spec.Versions[0].Schema.OpenAPIV3Schema)
	return write(filepath.Join("testdata", "schemas.json"), out)
}

// module downloads a module and returns its folder.
func module(name string) (string, error) {
	out, err := exec.Command("go", "mod", "download", "-json", name).Output()
	if err != nil {
		return "", fmt.Errorf("download %s: %w\n%s", name, err, out)
	}
	var m struct{ Dir string }
	return m.Dir, json.Unmarshal(out, &m)
}

// load decodes a JSON or YAML file.
func load(path string, into any) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if strings.HasSuffix(path, ".json") {
		return json.Unmarshal(b, into)
	}
	// Convert to JSON, whose decoder matches the CRD's field names case-insensitively.
	var value any
	if err := yaml.Unmarshal(b, &value); err != nil {
		return err
	}
	if b, err = json.Marshal(value); err != nil {
		return err
	}
	return json.Unmarshal(b, into)
}

// collect adds a definition and its transitive references to out.
func collect(name string, from, out map[string]any) {
	if out[name] != nil {
		return
	}
	out[name] = object{} // ends recursion
	definition := strict(from[name])
	if strings.HasSuffix(name, ".Quantity") {
		definition = object{"type": []string{"string", "number"}}
	}
	out[name] = definition
	var follow func(any)
	follow = func(value any) {
		switch v := value.(type) {
		case object:
			if ref, ok := v["$ref"].(string); ok {
				collect(strings.TrimPrefix(ref, reference), from, out)
			}
			for _, child := range v {
				follow(child)
			}
		case []any:
			for _, child := range v {
				follow(child)
			}
		}
	}
	follow(definition)
}

// kept lists the validation keywords.
var kept = []string{"$ref", "type", "required", "enum", "minimum", "maximum", "pattern", "minLength", "maxLength"}

// strict returns a schema without descriptions, in which unknown fields are errors.
func strict(value any) any {
	from, ok := value.(object)
	if !ok {
		return value
	}
	out := object{}
	for _, key := range kept {
		if from[key] != nil {
			out[key] = from[key]
		}
	}
	if from["format"] == "int-or-string" || from["x-kubernetes-int-or-string"] == true {
		out = object{"type": []string{"string", "integer"}}
	}
	if items := from["items"]; items != nil {
		out["items"] = strict(items)
	}
	if more := from["additionalProperties"]; more != nil {
		out["additionalProperties"] = strict(more)
	}
	if properties, ok := from["properties"].(object); ok {
		fields := object{}
		for name, p := range properties {
			fields[name] = strict(p)
		}
		out["properties"] = fields
		if from["x-kubernetes-preserve-unknown-fields"] != true {
			out["additionalProperties"] = false
		}
	}
	return out
}

// write writes one definition per line, to keep diffs small.
func write(path string, definitions map[string]any) error {
	if len(definitions) == 0 {
		return errors.New("there are no definitions")
	}
	var b strings.Builder
	b.WriteString("{\"definitions\": {\n")
	for i, name := range slices.Sorted(maps.Keys(definitions)) {
		if i > 0 {
			b.WriteString(",\n")
		}
		text, err := json.Marshal(definitions[name])
		if err != nil {
			return err
		}
		fmt.Fprintf(&b, "%q: %s", name, text)
	}
	b.WriteString("\n}}\n")
	return os.WriteFile(path, []byte(b.String()), 0o644)
}
