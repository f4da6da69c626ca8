// Command testprovider is a fake Terraform provider for use where the real one cannot be installed,
// such as in offline tests. It serves the schema of the real provider and applies resources to
// Terraform's state only. Terraform therefore reports unknown and missing arguments and wrong
// types. It does not notice invalid values and conflicting arguments.
//
// The name of the program selects the provider: terraform-provider-aws or terraform-provider-helm, followed by
// anything. The folder schema holds their schemas, in the format of "terraform providers schema -json".
package main

import (
	"embed"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6/tf6server"
)

//go:embed schema/*.json
var schemas embed.FS

func main() {
	if err := serve(filepath.Base(os.Args[0])); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

// serve runs the provider that the program is named after until Terraform stops it.
func serve(program string) error {
	name, ok := strings.CutPrefix(program, "terraform-provider-")
	if !ok {
		return fmt.Errorf("the program is called %s: link it to terraform-provider-aws or terraform-provider-helm", program)
	}
	name, _, _ = strings.Cut(name, "_")
	text, err := schemas.ReadFile("schema/" + name + ".json")
	if err != nil {
		return fmt.Errorf("there is no stand-in for the provider %s: %w", name, err)
	}
	schema, err := readSchema(text)
	if err != nil {
		return fmt.Errorf("read schema/%s.json: %w", name, err)
	}
	return tf6server.Serve("registry.terraform.io/hashicorp/"+name, func() tfprotov6.ProviderServer {
		return &provider{schema: schema}
	})
}
