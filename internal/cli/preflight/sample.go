package preflight

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/codec/changecodec"
)

const (
	maxSampleBytes = 32 << 20
	maxOpenSplits  = 64 // splits that are polled together
	pollInterval   = 10 * time.Millisecond
)

// Input is a source with the result of its Describe.
type Input struct {
	Source connectors.Source
	Schema *arrow.Schema
	Splits []connectors.Split
}

// Sample holds the first records of a source. It is also a bounded source that returns them once.
type Sample struct {
	Input
	Records  int // rows and bad records
	Bad      []connectors.BadRecord
	Complete bool    // every split was read to its end
	SetAside []error // splits that could not be read

	read   []connectors.Split
	chunks map[connectors.SplitID][]connectors.Chunk
	bytes  int64
}

type openSplit struct {
	connectors.Reader
	id connectors.SplitID
}

// Read samples about limit records with the given columns. It stops early once the source has no more
// rows available, or after wait. The context must belong to a dry run.
func (in Input) Read(ctx context.Context, env connectors.Env, columns *arrow.Schema, limit int,
	wait time.Duration) (*Sample, error) {
	s := &Sample{Input: in, chunks: map[connectors.SplitID][]connectors.Chunk{}}
	var clients connectors.SharedClients
	var open []openSplit
	defer func() {
		for _, r := range open {
			r.Close()
		}
		clients.Close()
	}()
	if in.Source.Capabilities().IsChangelog() {
		columns = changecodec.WithoutColumns(columns)
	}
	req := connectors.OpenRequest{Env: env, Schema: columns, MaxRows: min(limit, 1000), Described: in.Schema,
		SharedClient: clients.Of("")}
	for _, f := range in.Schema.Fields() {
		req.Columns = append(req.Columns, f.Name)
	}
	todo, wall := in.Splits, clock.Real()
	if connectors.OfSource(in.Source).Transient { // the job would never get the rows of the sample
		todo = nil
	}
	for began := wall.Now(); s.Records < limit && s.bytes < maxSampleBytes; {
		if wall.Now().Sub(began) > wait {
			return s, outageOf(open)
		}
		// Another split is opened only when the open splits have no rows, so files are read in order.
		before := s.Records
		caughtUp, err := s.poll(ctx, &open)
		switch {
		case err != nil || s.Records > before:
		case len(todo) > 0 && len(open) < maxOpenSplits && (len(open) == 0 || !todo[0].Bounded):
			err, todo = s.open(ctx, req, todo[0], &open), todo[1:]
		case caughtUp:
			s.Complete = len(open) == 0
			return s, nil
		default:
			err = wall.Sleep(ctx, pollInterval)
		}
		if errors.As(err, new(*connectors.SetAside)) {
			s.SetAside = append(s.SetAside, err)
		} else if err != nil {
			return s, err
		}
	}
	return s, nil
}

func (s *Sample) open(ctx context.Context, req connectors.OpenRequest, split connectors.Split,
	open *[]openSplit) error {
	if split.Problem != "" {
		return &connectors.SetAside{Err: fmt.Errorf("%s: %s", split.ID, split.Problem)}
	}
	if split.Ended {
		return nil
	}
	req.Split, req.Position = split, split.Start
	r, err := s.Source.Open(ctx, req)
	if err != nil {
		return fmt.Errorf("open %s: %w", split.ID, err)
	}
	if n, ok := r.(connectors.Notifier); ok {
		n.Notify(func() {})
	}
	*open, s.read = append(*open, openSplit{r, split.ID}), append(s.read, connectors.Split{ID: split.ID, Bounded: true})
	return nil
}

// poll reads one chunk of each split, and closes those that end. It reports whether all have no lag.
func (s *Sample) poll(ctx context.Context, open *[]openSplit) (caughtUp bool, failed error) {
	caughtUp = true
	*open = slices.DeleteFunc(*open, func(r openSplit) bool {
		c, err := r.Read(ctx)
		if err != nil {
			r.Close()
			if err != io.EOF {
				failed = fmt.Errorf("read %s: %w", r.id, err)
			}
			return true
		}
		if l, ok := r.Reader.(connectors.Lagger); !ok || !l.Lag().Empty() {
			caughtUp = false
		}
		if c.Rows != nil {
			s.Records += int(c.Rows.NumRows())
			for _, column := range c.Rows.Columns() {
				s.bytes += int64(column.Data().SizeInBytes())
			}
		}
		for _, bad := range c.Bad {
			s.Records, s.bytes, s.Bad = s.Records+1, s.bytes+int64(len(bad.Raw)), append(s.Bad, bad)
		}
		if c.Rows != nil || c.Bad != nil {
			s.chunks[r.id] = append(s.chunks[r.id], c)
		}
		return false
	})
	return caughtUp, failed
}

// outageOf returns an error that one of the readers is retrying, or nil.
func outageOf(open []openSplit) error {
	for _, r := range open {
		if l, ok := r.Reader.(connectors.Lagger); ok {
			if o := l.Lag().Outage; o != nil {
				return fmt.Errorf("read %s: %w", r.id, o.Err)
			}
		}
	}
	return nil
}

// Describe implements connectors.Source.
func (s *Sample) Describe(context.Context, connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	return s.Schema, s.read, nil
}

// Open implements connectors.Source.
func (s *Sample) Open(_ context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	return sampleReader{s, req.Split.ID}, nil
}

// Capabilities implements connectors.Source.
func (s *Sample) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{TimeBounds: s.Source.Capabilities().TimeBounds, Prunes: true}
}

type sampleReader struct {
	sample *Sample
	id     connectors.SplitID
}

func (r sampleReader) Read(context.Context) (connectors.Chunk, error) {
	left := r.sample.chunks[r.id]
	if len(left) == 0 {
		return connectors.Chunk{}, io.EOF
	}
	r.sample.chunks[r.id] = left[1:]
	return left[0], nil
}

func (sampleReader) Close() error { return nil }
