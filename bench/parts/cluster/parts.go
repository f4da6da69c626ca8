package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot"
)

// parts lists the parts of the benchmark, in order.
var parts = []struct {
	name    string
	measure func(*Bench, context.Context) error
}{
	{"throughput", (*Bench).throughput},
	{"latency", (*Bench).latency},
	{"requests", (*Bench).requests},
	{"pauses", (*Bench).pauses},
	{"lanes", (*Bench).lanes},
	{"speedup", (*Bench).speedup},
	{"bill", (*Bench).bill},
	{"cpu", (*Bench).cpu},
	{"shuffle-latency", (*Bench).shuffleLatency},
	{"immediate-latency", (*Bench).immediateLatency},
	{"manifest", (*Bench).manifest},
	{"recovery", (*Bench).recovery},
}

// Parts returns the names of all parts.
func Parts() (names []string) {
	for _, p := range parts {
		names = append(names, p.name)
	}
	return names
}

// Run measures the selected parts. It stops all child processes before returning.
func Run(ctx context.Context, opt Options) error {
	return withBench(ctx, opt, func(b *Bench) error {
		for _, name := range opt.Only {
			if !slices.Contains(Parts(), name) {
				return sabot.WithKind(sabot.Invalid,
					fmt.Errorf("unknown part %q; choose from %s", name, strings.Join(Parts(), ", ")))
			}
		}
		for _, p := range parts {
			if len(opt.Only) > 0 && !slices.Contains(opt.Only, p.name) {
				continue
			}
			if err := p.measure(b, ctx); err != nil {
				return fmt.Errorf("measure %s: %w", p.name, err)
			}
		}
		return b.failed
	})
}
