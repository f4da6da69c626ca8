// Package envfile lets an environment variable stand in for a file. ECS has no other way to pass a
// secret or a text to a container.
package envfile

import (
	"fmt"
	"os"
	"strings"
)

// Read returns the content of a file, or the value of the variable NAME if path is env:NAME.
func Read(path string) ([]byte, error) {
	name, ok := strings.CutPrefix(path, "env:")
	if !ok {
		return os.ReadFile(path)
	}
	text, ok := os.LookupEnv(name)
	if !ok {
		return nil, fmt.Errorf("the environment variable %s is not set", name)
	}
	return []byte(text), nil
}
