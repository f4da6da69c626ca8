package sqljob

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"

	"github.com/sabot-stream/sabot/sql/internal/algebra"
)

// digest identifies what a result computes. It covers the optimized plan, so it does not depend on the
// formatting of the statement, but changes if a new version of Sabot plans the statement differently.
func (c *compiler) digest(q *result) string {
	digests := map[*algebra.Node]string{}
	var visit func(n *algebra.Node) string
	visit = func(n *algebra.Node) string {
		if digests[n] != "" {
			return digests[n]
		}
		own := *n
		own.Inputs, own.Table = nil, nil
		parts := []any{own, q.binder.Schema(n.Columns()).String()}
		for _, in := range n.Inputs {
			parts = append(parts, visit(in))
		}
		if meaning := c.meanings[n.Table]; meaning != nil {
			parts = append(parts, meaning(""))
			for _, e := range n.Exprs {
				parts = append(parts, meaning(e.Column))
			}
		}
		digests[n] = hash(parts...)
		return digests[n]
	}
	return hash(visit(q.root), q.columns)
}

// hash returns a digest of the JSON forms of values. Struct fields with zero values do not count, so that a
// new field of the plan changes no digest.
func hash(values ...any) string {
	encoded, err := json.Marshal(values)
	if err != nil {
		panic(fmt.Sprint("encode a plan: ", err))
	}
	sum := sha256.Sum256(zeroField.ReplaceAll(encoded, nil))
	return hex.EncodeToString(sum[:8])
}

var (
	zeroField  = regexp.MustCompile(`,"[A-Z]\w*":(null|false|""|0\b)`)
	notAllowed = regexp.MustCompile(`[^-\w]|^[-_]`)
)

// operatorName returns a valid operator name for a name in SQL, with room for a suffix.
func operatorName(name string) string {
	if len(name) <= 40 && !notAllowed.MatchString(name) {
		return name
	}
	return fmt.Sprintf("%.33s-%.6s", strings.Map(func(r rune) rune {
		if r == '_' || r == '-' || notAllowed.MatchString(string(r)) {
			return 'x'
		}
		return r
	}, name), hash(name))
}
