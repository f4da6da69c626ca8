package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/bench/harness/nexmarkgen"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/connectors/nexmark"
	"github.com/sabot-stream/sabot/internal/cli/amount"
)

type nexmarkFilesCmd struct {
	Events     amount.Count  `help:"Number of events, such as 500k or 10M: 2% are persons, 6% auctions, 92% bids (default ${default})." default:"1M" placeholder:"N"`
	Seed       uint64        `help:"Random seed (default ${default})." default:"1" placeholder:"N"`
	Rate       amount.Rate   `name:"event-rate" help:"Events per second of event time (default ${default})." default:"10k" placeholder:"N"`
	OutOfOrder time.Duration `help:"Upper bound on event delay; 0: events are in time order (default ${default})." default:"4s" placeholder:"DURATION"`
	Start      time.Time     `help:"Time of the first event (default ${default})." default:"2024-01-01T00:00:00Z" placeholder:"TIME"`
	Dir        string        `help:"Output folder. Existing files are replaced." required:"" placeholder:"DIR"`
	Format     file.Format   `help:"Format of the files: parquet, arrow, csv or jsonl (default ${default})." enum:"parquet,arrow,csv,jsonl" default:"parquet"`
}

func (c nexmarkFilesCmd) Run(ctx context.Context, w io.Writer) error {
	if c.Events <= 0 {
		return sabot.WithKind(sabot.Invalid, fmt.Errorf("--events %d: it must be positive", c.Events))
	}
	from := nexmark.Source{Events: int64(c.Events), Seed: c.Seed, Rate: float64(c.Rate), OutOfOrder: c.OutOfOrder,
		Start: c.Start}
	if c.OutOfOrder == 0 {
		from.OutOfOrder = -1
	}
	if err := nexmarkgen.Generate(ctx, from, c.Dir, c.Format); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, "Wrote %d events to %s.\n", c.Events, c.Dir)
	return err
}
