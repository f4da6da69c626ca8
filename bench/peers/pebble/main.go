// Command pebble compares Sabot's state store with Pebble on the same workloads. It is a separate
// module, so that Sabot does not depend on Pebble.
//
// The state has 2,000,000 rows with 16-byte keys and 32-byte values. Sabot writes changes to a
// local bucket at each barrier. Pebble uses its newest format and default compression, but no
// write-ahead log, because Sabot has none either. Both sides include key encoding, and Sabot also
// includes hashing.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/bench/parts/micro"
)

func main() {
	asJSON := flag.Bool("json", false, "print one JSON object per result")
	quick := flag.Bool("quick", false, "use less state and fewer rounds, as a smoke test")
	only := flag.String("only", "", "comma-separated name prefixes of the benchmarks to run")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	opt := micro.Options{Quick: *quick, JSON: *asJSON, Figures: os.Stdout}
	if *only != "" {
		opt.Only = strings.Split(*only, ",")
	}
	s := stores{}
	if err := errors.Join(micro.Measure(ctx, s.benchmarks(), opt), s.close()); err != nil {
		fmt.Fprintln(os.Stderr, "bench/peers/pebble:", err)
		if errors.Is(err, context.Canceled) {
			os.Exit(130)
		}
		if sabot.KindOf(err) == sabot.Invalid {
			os.Exit(2)
		}
		os.Exit(1)
	}
}
