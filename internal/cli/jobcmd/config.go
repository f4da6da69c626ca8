package jobcmd

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot/internal/base"
)

// configFile resolves flags from a YAML file. A command's own flags are prefixed with its name, as
// in coordinator-listen, and any dash may be written as a nested mapping. Environment variables
// take precedence.
type configFile struct {
	name string
	top  *yaml.Node // a mapping; nil if the file is empty
}

// WithConfig returns the option that a parser needs for --config.
func WithConfig() kong.Option { return kong.Configuration(loadConfig) }

// loadConfig implements kong.ConfigurationLoader.
func loadConfig(r io.Reader) (kong.Resolver, error) {
	c := &configFile{name: "configuration"}
	if f, ok := r.(*os.File); ok {
		c.name = f.Name()
	}
	var document yaml.Node
	switch err := yaml.NewDecoder(r).Decode(&document); {
	case errors.Is(err, io.EOF):
		return c, nil
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", c.name, err)
	}
	c.top = document.Content[0]
	if c.top.Kind != yaml.MappingNode {
		return nil, fmt.Errorf("read %s: the file must map flag names to values, such as rate: 1000", c.name)
	}
	return c, nil
}

// Resolve implements kong.Resolver.
func (c *configFile) Resolve(ctx *kong.Context, parent *kong.Path, flag *kong.Flag) (any, error) {
	for _, name := range flag.Envs {
		if _, set := os.LookupEnv(name); set {
			return nil, nil
		}
	}
	value := findFlag(c.top, keyOf(parent.Node(), flag))
	switch {
	case value == nil:
		return nil, nil
	case isAction(flag) && (len(value.Content) > 0 || asksFor(flag, value.Value)):
		return nil, repeatedActionError(fmt.Sprintf("the entry at %s:%d", c.name, value.Line), flag)
	case isAction(flag):
		return nil, nil
	case value.Kind == yaml.ScalarNode && value.ShortTag() != "!!null": // each flag parses its own string
		return value.Value, nil
	}
	var v any
	if err := value.Decode(&v); err != nil {
		return nil, fmt.Errorf("%s:%d: %w", c.name, value.Line, err)
	}
	return v, nil
}

// keyOf returns the key of a command's flag. A flag has the same key in every program.
func keyOf(n *kong.Node, flag *kong.Flag) string {
	key := flag.Name
	if IsShared(flag) {
		return key
	}
	for ; n != nil && n.Type != kong.ApplicationNode; n = n.Parent {
		key = n.Name + "-" + key
	}
	return key
}

// findFlag returns a flag's value in a mapping or its nested mappings, or nil.
func findFlag(level *yaml.Node, name string) *yaml.Node {
	if level == nil {
		return nil
	}
	for i := 0; i+1 < len(level.Content); i += 2 {
		key, value := level.Content[i].Value, level.Content[i+1]
		if key == name {
			return value
		}
		if rest, ok := strings.CutPrefix(name, key+"-"); ok && value.Kind == yaml.MappingNode {
			if v := findFlag(value, rest); v != nil {
				return v
			}
		}
	}
	return nil
}

// Validate implements kong.Resolver. It rejects keys that match no flag.
func (c *configFile) Validate(app *kong.Application) error {
	if c.top == nil {
		return nil
	}
	return errors.Join(c.unknown(c.top, "", keysOf(app.Node))...)
}

// keysOf returns the keys of the job's commands at or below n. It may return a key several times.
func keysOf(n *kong.Node) (keys []string) {
	if IsJobCommand(n) {
		for _, f := range n.Flags {
			keys = append(keys, keyOf(n, f))
		}
	}
	for _, child := range n.Children {
		keys = append(keys, keysOf(child)...)
	}
	return keys
}

// unknown returns an error for each key in a mapping that matches no flag.
func (c *configFile) unknown(level *yaml.Node, prefix string, flags []string) (errs []error) {
	for i := 0; i+1 < len(level.Content); i += 2 {
		key, value := level.Content[i], level.Content[i+1]
		name := prefix + key.Value
		switch {
		case slices.Contains(flags, name):
		case value.Kind == yaml.MappingNode && slices.ContainsFunc(flags, func(f string) bool {
			return strings.HasPrefix(f, name+"-")
		}):
			errs = append(errs, c.unknown(value, name+"-", flags)...)
		default:
			errs = append(errs, fmt.Errorf("%s:%d: unknown flag %s%s", c.name, key.Line, name,
				base.DidYouMean(name, flags)))
		}
	}
	return errs
}
