package jobfile

import (
	"strings"

	"go.yaml.in/yaml/v3"
)

// rejoinCalls repairs function calls in flow mappings. In {cents: coalesce(cents, 0)}, YAML ends
// the value at the comma and reads "0)" as another key. An unclosed parenthesis gives this away.
func rejoinCalls(n *yaml.Node) {
	if n.Kind == yaml.MappingNode && n.Style&yaml.FlowStyle != 0 {
		n.Content = rejoined(n.Content)
	}
	for _, c := range n.Content {
		rejoinCalls(c)
	}
}

// rejoined merges the fragments of each call in a list of alternating keys and values.
func rejoined(parts []*yaml.Node) (out []*yaml.Node) {
	for i := 0; i+1 < len(parts); i += 2 {
		key, value := parts[i], parts[i+1]
		text, end := value.Value, i+2
		for isPlain(value) && unclosedParens(text) > 0 && end+1 < len(parts) &&
			isPlain(parts[end]) && parts[end+1].Value == "" {
			text, end = text+", "+parts[end].Value, end+2
		}
		if end > i+2 && unclosedParens(text) == 0 {
			value.Value, value.Tag, i = text, "!!str", end-2
		}
		out = append(out, key, value)
	}
	return out
}

// isPlain reports whether n is an unquoted scalar.
func isPlain(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.Style == 0 }

func unclosedParens(text string) int { return strings.Count(text, "(") - strings.Count(text, ")") }
