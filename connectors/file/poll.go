package file

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"strconv"

	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
)

// maxMisses is the number of readers that may fail to find an unchanged file before the job stops.
const maxMisses = 5

// poll compares the files that exist with the ledger, and decides what to read. It has four phases:
//
//  1. scan merges the listing with the ledger. Unchanged files are done; they cost no memory.
//  2. inspect opens the new and changed files, the candidates, to take their fingerprints.
//  3. match pairs candidates with the entries that are no longer where or as they were.
//  4. decide turns each candidate and each unmatched entry into splits.
type poll struct {
	Source
	env     connectors.Env
	ledger  ledger
	from    string // where the listing of a bucket starts; files before it count as unchanged
	retry   bool   // try the files that are set aside again, even if they have not changed
	writers writers

	loose      []*entry // entries whose files have changed or are gone
	candidates []*candidate
	entries    int    // in the ledger
	last       string // greatest id of an unchanged file
	undecided  bool   // a file has to wait for a later poll, and may turn out to be a missing one
	incomplete bool   // the result depends on a file before from
	found      connectors.Discovery
}

// candidate is a new or changed file.
type candidate struct {
	listed
	v        version
	previous *entry // recorded under the same name; nil: none
	deferred bool   // it has to wait for a later poll
	err      error  // why it cannot be read or compared

	origin *entry // the entry that it continues; nil: its content is new
	continuation
}

func (p *poll) run(ctx context.Context) (connectors.Discovery, error) {
	for _, phase := range []func(context.Context) error{p.scan, p.inspect, p.match, p.decide} {
		if err := phase(ctx); err != nil {
			return connectors.Discovery{}, err
		}
	}
	return p.found, nil
}

func (p *poll) add(s connectors.Split) { p.found.Splits = append(p.found.Splits, s) }

// keep leaves an entry as it is.
func (p *poll) keep(e *entry) {
	if !e.archived {
		p.add(e.Split)
	}
}

// forget removes an entry from the ledger.
func (p *poll) forget(e *entry) {
	if e.archived {
		p.found.Gone = append(p.found.Gone, e.ID)
	}
}

// pairs joins the sorted listing with the sorted ledger. It calls visit for each path, with a nil
// entry for a new file, and with an empty listed for a file that is gone.
func (p *poll) pairs(ctx context.Context, visit func(*entry, listed) error) error {
	next, stop := iter.Pull2(p.watched().from(ctx, p.from))
	defer stop()
	f, listErr, more := next()
	visitNew := func(before func() bool) error {
		for ; more && listErr == nil && before(); f, listErr, more = next() {
			if err := visit(nil, f); err != nil {
				return err
			}
		}
		return listErr
	}
	for e, err := range p.ledger.entries {
		if err == nil {
			err = visitNew(func() bool { return f.path < string(e.ID) })
		}
		if err != nil {
			return err
		}
		p.entries++
		e.busy = !e.Ended && !p.env.Starting && p.Watch > 0
		var here listed
		if more && f.path == string(e.ID) {
			here = f
			f, listErr, more = next()
		}
		if err := visit(e, here); err != nil {
			return err
		}
	}
	return visitNew(func() bool { return true })
}

func (p *poll) scan(ctx context.Context) (err error) {
	legacyEnd, adopted := "", false
	if p.Order == ByName {
		if legacyEnd, err = p.ledger.legacyEnd(); err != nil {
			return err
		}
	}
	fresh := backlog{compare: p.readingOrder, room: p.room()}
	err = p.pairs(ctx, func(e *entry, f listed) error {
		switch {
		case e == nil && f.path < legacyEnd:
			s := adopt(f)
			if !adopted {
				s.Warning = fmt.Sprintf("%s and the other files that sort before %s are assumed to have been read: "+
					"the previous release kept no list of them", f.path, legacyEnd)
			}
			adopted = true
			p.add(s)
		case e == nil:
			fresh.add(&candidate{listed: f})
		default:
			return p.visit(e, f)
		}
		return nil
	})
	p.candidates = append(p.candidates, fresh.first()...)
	slices.SortFunc(p.candidates, p.readingOrder)
	p.found.More, p.undecided = fresh.more, fresh.more
	return err
}

// visit handles an entry, given the file that has its name.
func (p *poll) visit(e *entry, f listed) error {
	switch {
	case f.path == "" && string(e.ID) < p.from,
		f.path == "" && e.legacy() && !e.Ended && p.watched().skips(e.path()): // an early release took it for input
		p.keep(e)
	case f.path == "":
		p.loose = append(p.loose, e)
	case e.Version == "" && e.Ended:
		s := adopt(f)
		s.Replaces = e.ID
		p.add(s)
	case e.unchanged(f) && (e.v.verifyAt == "" || e.busy || !p.verificationDue(e)):
		p.last = f.path
		return p.revisit(e, f)
	default:
		e.occupant = &candidate{listed: f, previous: e, deferred: e.busy}
		p.loose, p.candidates = append(p.loose, e), append(p.candidates, e.occupant)
	}
	return nil
}

// adopt records a file that an early release has read.
func adopt(f listed) connectors.Split {
	f.stamp.born, f.stamp.role = unknownBirth, roleAdopted
	s := splitOf(f.path, f.stamp)
	s.Ended = true
	return s
}

// revisit handles an unchanged file. If it is set aside, it may be due for another attempt.
func (p *poll) revisit(e *entry, f listed) error {
	v := e.v
	complete := e.Problem != "" && v.role == roleGrowing && !p.mayGrow(f)
	if e.Problem == "" || !p.retry && !e.Interrupted && !complete {
		p.keep(e)
		return nil
	}
	if complete {
		v.role = ""
	}
	if v.rest, v.misses = "", ""; e.Interrupted && !p.env.Starting {
		n, _ := strconv.Atoi(e.v.misses) // empty at first
		if v.misses = strconv.Itoa(n + 1); n >= maxMisses {
			return fatal(fmt.Errorf("workers cannot read %s, although the coordinator finds it: %s. "+
				"All processes of a job must see the same files", f.path, e.Problem))
		}
	}
	s := e.amended(v)
	s.Ended = e.finished()
	p.add(s)
	return nil
}

func fatal(err error) error { return sabot.WithKind(sabot.Invalid, &connectors.Fatal{Err: err}) }

// room returns the number of new files that the poll may add.
func (p *poll) room() int {
	if p.Watch <= 0 {
		return math.MaxInt / 2
	}
	room := mostNew
	for _, s := range p.ledger.known {
		if !s.Ended {
			room--
		}
	}
	return max(0, room)
}

func (p *poll) readingOrder(a, b *candidate) int {
	if p.Order == ByName || p.Watch <= 0 {
		return cmp.Compare(a.path, b.path)
	}
	return cmp.Or(a.modified.Compare(b.modified), cmp.Compare(a.path, b.path))
}

// backlog selects the new files that are read first, in bounded memory.
type backlog struct {
	compare func(a, b *candidate) int
	room    int // maximum number
	all     []*candidate
	more    bool // others have been left out
}

func (b *backlog) add(c *candidate) {
	if b.all = append(b.all, c); len(b.all) >= b.room+mostNew {
		b.first()
	}
}

func (b *backlog) first() []*candidate {
	if len(b.all) > b.room {
		slices.SortFunc(b.all, b.compare)
		b.all, b.more = b.all[:b.room], true
	}
	return b.all
}

// inspect takes the fingerprints of the candidates.
func (p *poll) inspect(ctx context.Context) error {
	if err := cmp.Or(p.refuseHalfLines(), p.awaitWriters(ctx)); err != nil {
		return err
	}
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(openAtOnce)
	for _, c := range p.candidates {
		if c.deferred {
			continue
		}
		all.Go(func() (err error) {
			c.v, err = p.identify(ctx, c.listed)
			return p.tolerate(c, err)
		})
	}
	return all.Wait()
}

// tolerate records an error that concerns only one watched file, and returns any other error.
func (p *poll) tolerate(c *candidate, err error) error {
	var aside *connectors.SetAside
	switch {
	case err == nil:
	case p.Watch <= 0 && sabot.KindOf(err) == sabot.Invalid:
		return fatal(err)
	case p.Watch <= 0 || !errors.As(setAside(err), &aside):
		return err
	case aside.Interrupted:
		c.deferred = true
	default:
		c.err = err
	}
	return nil
}
