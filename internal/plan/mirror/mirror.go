package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// DefaultDiscoverEvery is the interval between listings, unless Options has another.
const DefaultDiscoverEvery = 30 * time.Second

const tablePattern = "schema.table, such as public.orders or public.*"

// Options select the tables and columns of a mirror.
type Options struct {
	Tables        []string // patterns of the form schema.table; empty: all tables
	Exclude       []string // patterns of the form schema.table or schema.table.column
	DiscoverEvery time.Duration
	VerifyEvery   time.Duration
	VerifyRate    int
	VerifyOnly    bool
	Changes       connectors.MirrorChanges
	Overrides     []connectors.MirrorOverride // the first that matches a table applies
}

// defaultVerifyRate is Verification.Rate, unless Options has another.
const defaultVerifyRate = 10_000

// Verification says how a job keeps comparing the tables of a mirror with their destinations.
type Verification struct {
	Every   time.Duration // the pause between two comparisons of a table; 0: there are none
	Rate    int           // in rows per second, on average
	Repairs bool
}

func verificationOf(o Options, hasDestination bool) (v Verification, err error) {
	switch {
	case o.VerifyEvery < 0 || o.VerifyRate < 0:
		err = errors.New("verify_every and verify_rate must not be negative")
	case o.VerifyEvery == 0 && (o.VerifyRate > 0 || o.VerifyOnly):
		err = errors.New("verify_rate and verify_only have no effect without verify_every")
	case o.VerifyEvery > 0 && !hasDestination:
		err = errors.New("verify_every has no effect without a destination")
	}
	rate := cmp.Or(o.VerifyRate, defaultVerifyRate)
	return Verification{Every: o.VerifyEvery, Rate: rate, Repairs: !o.VerifyOnly}, err
}

// Mirror is the connector of a catalog node. As a source, it never has a split and never ends, which keeps
// a job running while its database has no tables.
type Mirror struct {
	Name string
	From connectors.Database
	// Verification is not part of the plan, so changing it is no edit.
	Verification Verification
	// IsBuiltIn is as in connectors.TablesRequest. The SQL front end sets it.
	IsBuiltIn func(function string) bool

	to              connectors.MirrorSink // may be nil
	settings        []settings
	tables, exclude []pattern
	views           []pattern // see CopyViews
	describe        DescribeFunc
	every           time.Duration
}

// New validates the options of a mirror. The destination may be nil.
func New(name string, from connectors.Database, to connectors.MirrorSink, o Options) (*Mirror, error) {
	if from == nil {
		return nil, errors.New("it needs a database")
	}
	m := &Mirror{Name: name, From: from, to: to, every: o.DiscoverEvery}
	if m.every <= 0 {
		m.every = DefaultDiscoverEvery
	}
	var tablesErr, excludeErr, settingsErr, targetErr, verifyErr error
	m.settings, settingsErr = parseSettings(to, o)
	m.Verification, verifyErr = verificationOf(o, !m.IsOnDemand())
	m.tables, tablesErr = parsePatterns("tables", o.Tables, 2, tablePattern)
	m.exclude, excludeErr = parsePatterns("exclude", o.Exclude, 3, "schema.table or schema.table.column")
	locationOf := func(table string) string {
		target := connectors.MirrorTarget{Name: connectors.TableName{Schema: "s", Table: table}, Key: []string{"k"}}
		return to.Mirroring(target).Capabilities().Location
	}
	if !m.IsOnDemand() && locationOf("a") == locationOf("b") {
		targetErr = errors.New("all tables would have the same destination: put {table} into its URL, table or topic")
	}
	return m, errors.Join(tablesErr, excludeErr, settingsErr, targetErr, verifyErr)
}

// IsOnDemand reports whether the mirror has no destination for tables, and so captures only those that
// statements or its views read.
func (m *Mirror) IsOnDemand() bool { return m.to == nil || m.CopiesViews() }

// Matches reports whether the mirror's patterns select a table.
func (m *Mirror) Matches(name connectors.TableName) bool {
	matches := func(p pattern) bool { return p.matches(name.Schema, name.Table) }
	return (len(m.tables) == 0 || slices.ContainsFunc(m.tables, matches)) && !slices.ContainsFunc(m.exclude, matches)
}

// Input describes the mirror's database and tables, for its sinks to check.
func (m *Mirror) Input() *connectors.MirrorInput {
	return &connectors.MirrorInput{Database: m.From, Matches: m.Matches}
}

// Resources implements connectors.Provisioner. All tables of the mirror share them.
func (m *Mirror) Resources(env connectors.Env) []connectors.Resource {
	table := connectors.MirroredTable{Mirror: m.Name, OnDemand: m.IsOnDemand()}
	if source, ok := m.From.Mirrored(table).(connectors.Provisioner); ok {
		return source.Resources(env)
	}
	return nil
}

// Capabilities implements connectors.Source.
func (m *Mirror) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{Location: m.From.Location(), DiscoverEvery: m.every}
}

// Describe implements connectors.Source. The column exists only because a source must have one.
func (*Mirror) Describe(context.Context, connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	return arrow.NewSchema([]arrow.Field{{Name: "table", Type: arrow.BinaryTypes.String}}, nil), nil, nil
}

// Discover implements connectors.Discoverer. New tables become sources of their own, not splits.
func (*Mirror) Discover(context.Context, connectors.DiscoverRequest) (connectors.Discovery, error) {
	return connectors.Discovery{}, nil
}

// Open implements connectors.Source.
func (m *Mirror) Open(_ context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	return nil, fmt.Errorf("mirror %q has no split %q", m.Name, req.Split.ID)
}

func nameOf(t plan.MirrorTable) connectors.TableName {
	return connectors.TableName{Schema: t.Schema, Table: t.Table}
}

// SourceOf returns the source of a table, for a node with the given role.
func (m *Mirror) SourceOf(t plan.MirrorTable, role plan.MirrorRole) connectors.CaptureSource {
	table := connectors.MirroredTable{Mirror: m.Name, Name: nameOf(t), ID: t.ID, Queried: role == plan.MirrorQuery}
	table.OnDemand = m.IsOnDemand()
	if len(t.Excluded) > 0 {
		table.Listed = slices.Clone(t.Columns)
	}
	for i, c := range t.Excluded {
		table.Excluded = append(table.Excluded, c.Name)
		table.Listed = slices.Insert(table.Listed, c.After+i, c.Name)
	}
	return m.From.Mirrored(table)
}

// SinkOf returns the sink of a table or a view.
func (m *Mirror) SinkOf(t plan.MirrorTable) connectors.Sink {
	target := connectors.MirrorTarget{Name: nameOf(t), Key: t.Key, Changes: connectors.MirrorChanges(t.Changes)}
	target.IsView, target.HandedOver = t.IsView, t.HandedOver
	return m.settingsOf(t).to.Mirroring(target)
}

// Connectors returns a function that finds the connector of a node of the mirror in a stored plan. That
// fails if the mirror's options give the node another location.
func (m *Mirror) Connectors(stored *plan.Plan) func(*plan.Node) (any, error) {
	tables, views := byName(stored.MirrorOf(m.Name).Tables), byName(stored.MirrorOf(m.Name).Views)
	return func(n *plan.Node) (any, error) {
		name := connectors.TableName{Schema: n.Mirror.Schema, Table: n.Mirror.Table}
		t := tables[name]
		if n.CopiesView() {
			t = views[name]
		}
		if n.Sink != nil {
			if sink := m.SinkOf(t); sink.Capabilities().Location == n.Sink.Identity {
				return sink, nil
			}
		} else if source := m.SourceOf(t, n.Mirror.Role); source.Capabilities().Location == n.Source.Identity {
			return source, nil
		}
		return nil, errors.New("it does not have the location of the stored plan")
	}
}

func byName(tables []plan.MirrorTable) map[connectors.TableName]plan.MirrorTable {
	index := make(map[connectors.TableName]plan.MirrorTable, len(tables))
	for _, t := range tables {
		index[nameOf(t)] = t
	}
	return index
}
