package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/cli/cost"
	"github.com/sabot-stream/sabot/internal/control/telemetry"
)

// maxMetricsBytes bounds the response of a process. A mirror has metrics for thousands of tables.
const maxMetricsBytes = 64 << 20

// observe completes job with the state and the rate of the job in the bucket, unless flags have set
// them. It returns a summary for the user.
func (c costCmd) observe(ctx context.Context, job *cost.Job) (string, error) {
	manifest, err := c.manifest(ctx)
	if err != nil && c.Arg == "" {
		return "", usageError(fmt.Sprintf("expected --event-rate, or a job to measure: %v", err))
	} else if err != nil {
		return "", err
	}
	job.Postgres = job.Postgres || cost.HasSlot(manifest)
	if job.Shuffles, err = cost.ShufflesOf(manifest); err != nil {
		return "", err
	}
	state := cost.StateOf(manifest)
	if c.StateSize == "" {
		job.State.Bytes = state.Bytes
	}
	if c.RowSize == "" {
		job.State.RowBytes = state.RowBytes
	}
	found := fmt.Sprintf("Job %s has %s of state, or %s for each row.", manifest.Job,
		humanize.Bytes(uint64(state.Bytes)), humanize.Bytes(uint64(state.RowBytes)))
	if c.Rate != nil {
		return found, nil
	}
	rate, span := cost.RateOf(manifest)
	if span == 0 {
		return "", usageError(fmt.Sprintf("expected --event-rate, because job %s has too few checkpoints "+
			"in its last hour to tell its rate", manifest.Job))
	}
	job.Rate = rate
	return fmt.Sprintf("%s It has read %s events per second over its last %s.", found,
		humanize.FtoaWithDigits(rate, 2), formatSeconds(span.Seconds())), nil
}

// measure returns the requests per second of the processes at --metrics.
func (c costCmd) measure(ctx context.Context) (*cost.Requests, error) {
	token, err := secret.ReadOr(c.TokenFile, "SABOT_HTTP_TOKEN")
	if err != nil {
		return nil, err
	}
	type reading struct {
		cost.Requests
		at time.Time
	}
	var first []reading
	for _, address := range c.Metrics {
		r, err := scrapeRequests(ctx, address, token)
		if err != nil {
			return nil, err
		}
		first = append(first, reading{r, clock.Real().Now()})
	}
	if err := clock.Real().Sleep(ctx, c.MeasureFor); err != nil {
		return nil, err
	}
	var perSecond cost.Requests
	for i, address := range c.Metrics {
		r, err := scrapeRequests(ctx, address, token)
		if err != nil {
			return nil, err
		}
		if r.Reads < first[i].Reads || r.Writes < first[i].Writes {
			return nil, fmt.Errorf("the process at %s has restarted during the measurement", address)
		}
		seconds := clock.Real().Now().Sub(first[i].at).Seconds()
		perSecond.Reads += (r.Reads - first[i].Reads) / seconds
		perSecond.Writes += (r.Writes - first[i].Writes) / seconds
	}
	return &perSecond, nil
}

// scrapeRequests returns the requests that the process at an address or a URL has sent so far.
func scrapeRequests(ctx context.Context, address string, token secret.Token) (_ cost.Requests, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("read the metrics at %s: %w", address, err)
		}
	}()
	url := strings.TrimSuffix(strings.TrimSuffix(address, "/"), "/metrics") + "/metrics"
	if !strings.Contains(url, "://") {
		url = "http://" + url
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return cost.Requests{}, err
	}
	if token.Set() {
		req.Header.Set("Authorization", token.Header())
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return cost.Requests{}, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return cost.Requests{}, errors.New(res.Status)
	}
	calls, err := telemetry.ParseCalls(io.LimitReader(res.Body, maxMetricsBytes))
	return cost.RequestsOf(calls), err
}
