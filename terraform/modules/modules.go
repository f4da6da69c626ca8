// Package modules embeds the Terraform modules in this folder. sabot init copies them into a
// project, so that the project downloads none, and they match the version of the program.
package modules

import (
	"embed"
	"fmt"
	"io/fs"
	"regexp"
)

//go:embed */*.tf ecs/explain-rollout
var embedded embed.FS

// Files returns the files of the named modules and of the modules that they use, without their
// tests. A key is a path with slashes, such as "role/main.tf".
func Files(names ...string) (map[string][]byte, error) {
	files := map[string][]byte{}
	for _, name := range names {
		if err := add(files, name); err != nil {
			return nil, fmt.Errorf("read the Terraform module %s: %w", name, err)
		}
	}
	return files, nil
}

func add(files map[string][]byte, name string) error {
	entries, err := fs.ReadDir(embedded, name)
	if err != nil {
		return err
	}
	sibling := regexp.MustCompile(`(?m)^\s*source\s*= "\.\./([\w-]+)"`)
	for _, entry := range entries {
		path := name + "/" + entry.Name()
		if files[path], err = embedded.ReadFile(path); err != nil {
			return err
		}
		for _, used := range sibling.FindAllSubmatch(files[path], -1) {
			if err := add(files, string(used[1])); err != nil {
				return err
			}
		}
	}
	return nil
}
