package file

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
)

// Order is the order in which a watched source reads new files.
type Order string

const (
	// ByTime, the default, starts new files in order of modification time. Each poll lists all
	// files.
	ByTime Order = "time"
	// ByName reads files in lexical order, which suits names with a date or sequence number. In a
	// large bucket, most polls list only the newest names. A file that sorts earlier, or a change
	// to an old file, is found within five minutes or at the next start.
	ByName Order = "name"
)

const (
	// maxNewFiles limits the unread files in a manifest. A larger backlog is added by later polls.
	maxNewFiles = connectors.PageOfSplits
	// maxSchemaFiles limits the files from which a watched source derives its schema.
	maxSchemaFiles = 100
	// auditEvery is the interval between polls that list all files and retry unreadable files.
	auditEvery = 5 * time.Minute
	// listingPage is the number of objects that one request lists.
	listingPage = 1000
)

// Discover implements connectors.Discoverer.
func (s Source) Discover(ctx context.Context, env connectors.DiscoverRequest) (found connectors.Discovery, err error) {
	s.own = ownFilesOf(env.Env)
	parts := newDivider(&env.Known, env.MayDivide, env.Twins)
	err = s.connected(ctx, env.SharedClient, func(s Source) (err error) {
		if found, err = s.discover(ctx, env); err == nil {
			found.Splits = parts.splits(ctx, s, found.Splits)
		}
		return err
	})
	found.Pinned = partIDs(found.Splits)
	return found, err
}

func (s Source) discover(ctx context.Context, env connectors.DiscoverRequest) (found connectors.Discovery, err error) {
	if s.Order != "" && s.Order != ByTime && s.Order != ByName {
		return found, invalidf("unknown order %q: use %s or %s", s.Order, ByTime, ByName)
	}
	p := &poll{Source: s, req: env, ledger: newLedger(env.Known.Splits, env.Known.Archived)}
	history := historyOf(env, p.now())
	defer func() { history.warn(env.Env, p.unknown) }()
	p.retry = env.Starting || p.now().Sub(history.audited) >= auditEvery
	interrupted := slices.ContainsFunc(env.Known.Splits, func(s connectors.Split) bool { return s.Interrupted })
	if n := env.Notifications; n != nil && strings.HasPrefix(s.URL, "s3://") {
		if !n.Listed.IsZero() && !interrupted && !env.Exhaustive {
			if found, err = s.pollNotified(ctx, env, p.ledger.known); !errors.Is(err, errRelist) {
				return found, err
			}
		}
		return p.runSince(ctx, p.now())
	}
	if s.Order == ByName && remote(s.URL) && !p.retry && !interrupted && !env.Exhaustive {
		p.from = history.last
	}
	// If an incremental listing found a possible rename of an older file, repeat with a full
	// listing.
	if found, err = p.run(ctx); err == nil && len(p.needed) > 0 {
		p = &poll{Source: s, req: env, ledger: p.ledger}
		found, err = p.run(ctx)
	}
	if err != nil {
		return found, err
	}
	if p.retry {
		history.audited = p.now()
	}
	if p.entries >= listingPage {
		history.last = cmp.Or(p.last, p.from)
	}
	return found, nil
}

// pollNotified polls the key ranges around the notified objects. Without any, it sends no request.
func (s Source) pollNotified(
	ctx context.Context, env connectors.DiscoverRequest, known []connectors.Split,
) (found connectors.Discovery, err error) {
	paths := env.Notifications.Objects
	// If a new file resembles an unlisted file, a second round finds out whether it was renamed.
	for range 2 {
		p := &poll{Source: s, req: env, retry: env.Starting}
		if p.partial, err = s.pattern().listAround(ctx, paths, known, env.Notifications); err != nil {
			break
		}
		p.ledger = ledger{known, infallible(p.partial.archived)}
		if found, err = p.runSince(ctx, env.Notifications.Listed); err != nil || len(p.needed) == 0 {
			break
		}
		paths = slices.Concat(paths, p.needed)
	}
	return found, err
}

// runSince runs a poll and records the time of the last full listing. If the poll leaves files for
// later, the next listing must be full, because their notifications will not come again.
func (p *poll) runSince(ctx context.Context, listed time.Time) (connectors.Discovery, error) {
	found, err := p.run(ctx)
	if !p.undecided {
		found.Listed = listed
	}
	return found, err
}

// pollHistory is soft state between polls. Losing it only makes the next poll slower.
type pollHistory struct {
	audited time.Time // see auditEvery
	last    string    // where the next listing by name may start
	unknown int       // the number of files in the last warning
	link    string    // the link in the last warning
}

// warn reports the files of unknown format whenever their number has doubled, and a skipped link once.
func (h *pollHistory) warn(env connectors.Env, files unknownFiles) {
	hasDoubled, hasNewLink := files.count > 0 && files.count >= 2*h.unknown, files.link != "" && files.link != h.link
	if hasDoubled || hasNewLink {
		h.unknown, h.link = files.count, files.link
		files.report(env)
	}
}

func (*pollHistory) Close() error { return nil }

func historyOf(req connectors.DiscoverRequest, now time.Time) *pollHistory {
	h := &pollHistory{audited: now}
	if req.SharedClient != nil {
		if shared, err := req.SharedClient("polls", func() (io.Closer, error) { return h, nil }); err == nil {
			return shared.(*pollHistory)
		}
	}
	return h
}

// firstPoll returns the request for the poll by which Describe finds the files.
func firstPoll(req connectors.DescribeRequest) connectors.DiscoverRequest {
	return connectors.DiscoverRequest{Env: req.Env, Starting: req.Starting, SkipLost: req.SkipLost, Twins: req.Twins}
}

// describeWatched is Describe with Watch. No file has to exist if the schema is declared or
// recorded.
func (s Source) describeWatched(ctx context.Context, req connectors.DescribeRequest) (
	*arrow.Schema, []connectors.Split, error) {
	if req.Known != nil && req.Known.Schema != nil {
		schema, err := s.resumedSchema(req.Known)
		return schema, nil, err
	}
	found, err := s.discover(ctx, firstPoll(req))
	if err != nil {
		return nil, nil, err
	}
	readable, unreadable := s.readable(ctx, found.Splits)
	if len(readable) > 0 {
		schema, err := s.columnsOf(ctx, req, readable)
		if err == nil && !s.isText(string(readable[0].ID)) {
			schema = allNullable(schema) // later files may have nulls, or lack a column
		}
		return schema, found.Splits, err
	}
	// Without a readable file, only a declared schema lets the job start.
	schema, err := s.declared()
	if unreadable != nil && schema == nil && err == nil {
		err = sabot.WithKind(sabot.KindOf(unreadable), &noMatchError{fmt.Errorf(
			"%s has no readable file yet, so the columns are unknown: %w", s.URL, unreadable)})
	}
	if schema == nil && err == nil {
		err = sabot.WithKind(sabot.Invalid, &noMatchError{fmt.Errorf("%s has no files yet, so the types of the "+
			"columns are unknown: add a file, or declare the table's columns", s.URL)})
	}
	if err != nil {
		return nil, nil, err
	}
	schema, err = s.withVirtual(s.URL, schema)
	return schema, found.Splits, err
}

// readable returns the first files with a readable schema, and the first error of any other file.
// Unreadable files are set aside later, when they are opened.
func (s Source) readable(ctx context.Context, splits []connectors.Split) (files []connectors.Split, unreadable error) {
	for len(splits) > 0 && len(files) < maxSchemaFiles {
		group := splits[:min(len(splits), maxSchemaFiles-len(files))]
		splits = splits[len(group):]
		problems := make([]error, len(group))
		outage := concurrently(len(group), func(i int) error {
			problems[i] = s.checkReadable(ctx, group[i])
			return s.bucket.explain(ctx, nil)
		})
		if outage != nil {
			return nil, outage
		}
		for i, split := range group {
			unreadable = cmp.Or(unreadable, problems[i])
			if problems[i] == nil && !split.Ended {
				files = append(files, split)
			}
		}
	}
	return files, unreadable
}

// checkReadable returns the reason why the schema of a new file cannot be read, or nil.
func (s Source) checkReadable(ctx context.Context, split connectors.Split) error {
	if split.Problem != "" { // the poll could not open it
		return invalidf("%s", split.Problem)
	}
	if split.Ended {
		return nil
	}
	path := string(split.ID)
	f, err := formatOf(path, s.Format)
	if err != nil {
		return err
	}
	if schema, err := s.schemaOf(ctx, path, f); schema != nil || err != nil {
		return err
	}
	v, _ := parseVersion(split.Version) // written by this poll
	text := &textFile{path: path, format: f, growing: v.role == roleGrowing}
	if err := s.inspectHeader(ctx, text); err != nil {
		return err
	}
	_, err = s.inferRange(ctx, sampleRange{text, text.rows.offset, text.rows.offset + 1})
	return err
}

// resumedSchema returns the schema recorded at the run's first start. For text and Avro files, a
// declared schema takes precedence, because the user may have changed it.
func (s Source) resumedSchema(known *connectors.Known) (*arrow.Schema, error) {
	path := withoutQuery(s.URL)
	if len(known.Splits) > 0 {
		path = (&entry{Split: known.Splits[0]}).path()
	}
	if f, err := formatOf(path, s.Format); err == nil && !f.isText() && f != Avro {
		return s.overrideTypes(connectors.DescribeRequest{}, known.Schema)
	}
	schema, err := s.declared()
	if err != nil || schema == nil {
		return known.Schema, err
	}
	return s.withVirtual(s.URL, schema)
}
