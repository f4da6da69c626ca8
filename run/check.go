package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/cli/jobcmd"
	"github.com/sabot-stream/sabot/internal/cli/preflight"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/udf"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/internal/startup/teardown"
	"github.com/sabot-stream/sabot/internal/worker"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// Limits on the sample that tests whether a source can be read.
const (
	checkRecords = 100
	checkWait    = 2 * time.Second
)

// invocationCheckTimeout limits each check in a function, which may have only a fraction of a CPU.
const invocationCheckTimeout = 20 * time.Second

// newDryRun returns an environment without a store, for the commands that change nothing, and the
// options with their defaults.
func newDryRun(job *sabot.Job, o Options) (*startup.Env, Options, error) {
	o.Notice = nil
	j, err := startupJob(job, o.As)
	if err = errors.Join(err, o.defaults()); err != nil {
		return nil, o, err
	}
	env := o.startEnv(j)
	env.DryRun = true
	return env, o, checkpoint.CheckName(j.Outline.Job)
}

// executePreview runs the preview subcommand.
func executePreview(ctx context.Context, f preflight.PreviewFlags, o Options, stdout io.Writer, job *sabot.Job) error {
	if f.Rows < 0 || f.Sample <= 0 || f.Timeout <= 0 {
		return sabot.WithKind(sabot.Invalid, errors.New("--sample and --timeout must be positive, and --rows at least 0"))
	}
	env, o, err := newDryRun(job, o)
	if err != nil {
		return err
	}
	ctx, end := o.forConnectors(ctx)
	defer end()
	ctx = dryrun.With(ctx, nil)
	var described *startup.Input
	err = preflight.Within(ctx, f.Timeout, func(ctx context.Context) (err error) {
		described, err = startup.DescribeNew(ctx, env, o.intent())
		return err
	})
	if err != nil {
		return err
	}
	p, inputs := withoutCopies(described.Plan), map[string]preflight.Input{}
	for _, s := range described.Sources {
		if !s.Node.IsMirrored() {
			inputs[s.Node.Name] = preflight.Input{Source: s.Node.Impl.(connectors.Source), Schema: s.Schema, Splits: s.Splits}
		}
	}
	return preflight.Preview(ctx, stdout, f, env.ForConnectors(""), p, inputs)
}

// checker is the state of the check subcommand.
type checker struct {
	env    *startup.Env // has a store once the bucket has been read
	intent startup.Intent
	plans  *checkpoint.Cache
	paths  checkpoint.Paths
	plan   *plan.Plan // resolved, if that has succeeded
	report *preflight.Report

	mu     sync.Mutex // a check that has timed out may still be running
	old    *pb.Manifest
	inputs map[string]preflight.Input
	tables plan.Plan
	bound  *plan.Plan // as the planner has rewritten it; nil if that has failed
}

// executeCheck runs the check subcommand and returns the exit code.
func executeCheck(ctx context.Context, f jobcmd.Check, o Options, stdout io.Writer, job *sabot.Job) int {
	report := &preflight.Report{Timeout: f.Timeout}
	checkJob(ctx, report, job, o, false)
	if report.Print(stdout) > 0 {
		return exitUsage
	}
	return exitDone
}

// CheckInvocation runs the tests of the check subcommand for a job that [Invoke] will run. It
// writes the findings to w, and returns the problems among them. It changes nothing and takes no
// lease, so another process may be running the job. If a server is unreachable, the error is of
// kind sabot.Retry.
func CheckInvocation(ctx context.Context, job *sabot.Job, o Options, w io.Writer) error {
	o.UntilIdle = true
	report := &preflight.Report{Timeout: invocationCheckTimeout}
	checkJob(ctx, report, job, o, true)
	report.Print(w)
	return report.Err()
}

// checkJob adds the findings of all checks to a report.
func checkJob(ctx context.Context, report *preflight.Report, job *sabot.Job, o Options, isInvocation bool) {
	env, o, err := newDryRun(job, o)
	report.Section("job").Problem(err)
	if err != nil {
		return
	}
	c := &checker{env: env, intent: o.intent(), plans: o.Plans, paths: checkpoint.NewPaths(env.Job.Outline.Job),
		plan: env.Job.Outline, report: report, inputs: map[string]preflight.Input{}}
	c.intent.Invocation = isInvocation
	ctx, end := o.forConnectors(ctx)
	defer end()
	c.checkAll(ctx)
}

func (c *checker) section(n *plan.Node) *preflight.Section {
	if f, ok := n.Impl.(*udf.External); ok {
		return c.report.Section(fmt.Sprintf("function %q", f.Name))
	}
	if n.TakesRequests() {
		return c.report.Section("job")
	}
	kind := "sink"
	if n.IsMirrorCatalog() {
		kind = "mirror"
	} else if n.Sink == nil {
		kind = string(n.Kind)
	}
	return c.report.Section(fmt.Sprintf("%s %q", kind, n.Label()))
}

// checkAll runs two rounds of concurrent checks. The second needs the columns that the first finds.
func (c *checker) checkAll(ctx context.Context) {
	name, _, _ := strings.Cut(c.env.Bucket, "?")
	bucket := c.report.Section("bucket " + name)
	// Sources are checked at their committed positions, so the manifest comes first.
	c.report.Go(ctx, bucket, c.readBucket)
	c.report.Wait()
	unread, _ := bucket.State()
	listed := c.checkMirrors(ctx)
	if listed {
		c.report.Section("job").Problem(preflight.Within(ctx, c.report.Timeout, func(ctx context.Context) error {
			p, err := startup.Resolve(dryrun.With(ctx, nil), c.env, c.intent, c.old)
			c.plan = withoutCopies(p)
			if c.intent.Invocation && errors.Is(err, connectors.ErrNoInput) {
				return nil // A later invocation will find the input.
			}
			return err
		}))
	}
	for _, m := range c.plan.Mirrors {
		if m.Views != nil {
			c.report.Go(ctx, c.section(c.plan.Node(m.Name)), func(ctx context.Context) error {
				startup.ReportCopies(ctx, m)
				return nil
			})
		}
	}
	nodes := slices.Clone(c.plan.Nodes)
	if sink := c.env.Job.DeadLetters; sink != nil {
		nodes = append(nodes, &plan.Node{Name: startup.DeadLetters, Sink: &plan.SinkSpec{}, Impl: sink})
	}
	c.report.Go(ctx, bucket, c.checkBucket)
	for _, n := range nodes {
		if n.Source != nil || n.Lookup != nil || n.Sink != nil || n.FunctionID() != "" {
			c.report.Go(ctx, c.section(n), func(ctx context.Context) error { return c.connect(ctx, n) })
		}
	}
	c.report.Wait()

	c.mu.Lock()
	defer c.mu.Unlock()
	columns, bound := c.bindColumns()
	for _, n := range nodes {
		if in, ok := c.inputs[n.Name]; ok {
			if failed, _ := c.section(n).State(); !failed {
				c.report.Go(ctx, c.section(n), func(ctx context.Context) error { return c.read(ctx, n, in, columns[n.Name]) })
			}
		} else if n.Sink != nil {
			c.report.Go(ctx, c.section(n), func(ctx context.Context) error { return c.checkSink(ctx, n, columns[n.Name]) })
		}
	}
	if bound && listed && !unread {
		c.report.Go(ctx, c.report.Section("start"), c.checkStart)
	} else {
		c.report.Section("job").Note("not tested, since it depends on the other checks: whether the job can start or resume")
	}
	c.report.Wait()
	if c.env.Store != nil {
		c.env.Store.Bucket.Close()
	}
}

// checkMirrors lists the tables of each mirror, and reports whether that has worked for all. They
// take turns, because a mirror must not use the destinations of an earlier one.
func (c *checker) checkMirrors(ctx context.Context) bool {
	listed := true
	for _, n := range c.plan.Nodes {
		if !n.IsMirrorCatalog() {
			continue
		}
		section := c.section(n)
		err := preflight.Within(dryrun.With(ctx, section), c.report.Timeout, func(ctx context.Context) error {
			return startup.RehearseMirror(ctx, c.env, c.intent, c.old, n)
		})
		section.Problem(err)
		listed = listed && err == nil
	}
	return listed
}

// withoutCopies returns a resolved plan without the sources and sinks of mirrored tables, which are
// its last nodes.
func withoutCopies(p *plan.Plan) *plan.Plan {
	rest := *p
	rest.Nodes = slices.DeleteFunc(slices.Clone(p.Nodes), (*plan.Node).IsMirrored)
	return &rest
}

// readBucket opens the bucket if it exists, and reads any manifest.
func (c *checker) readBucket(ctx context.Context) error {
	b, err := bucketurl.OpenExisting(context.WithoutCancel(ctx), c.env.Bucket)
	if errors.Is(err, fs.ErrNotExist) {
		b, err = mem.New(), nil
	}
	if err != nil {
		return err
	}
	reader := c.env.Fork(c.env.Notice)
	defer reader.Close()
	reader.Store = &checkpoint.Store{Bucket: b, Paths: c.paths, Clock: c.env.Clock, Cache: c.plans}
	head, err := startup.ReadManifest(ctx, reader, c.intent)
	if err != nil || ctx.Err() != nil {
		b.Close()
		return cmp.Or(err, ctx.Err())
	}
	c.env.Store, c.old = reader.Store, head.Manifest
	c.env.Identify(c.old)
	return nil
}

func (c *checker) checkBucket(ctx context.Context) error {
	dryrun.Problem(ctx, bucketurl.CheckAccess(ctx, c.env.Bucket, c.paths.Prefix()))
	if c.env.Store == nil {
		return nil
	}
	if c.old != nil && !c.intent.StartOver {
		dryrun.Problem(ctx, c.checkObjects(ctx))
	}
	// A start continues without the requests if it cannot read them.
	requests, err := request.Owner.Read(ctx, c.env.Store)
	if err == nil && teardown.IsRemoved(requests, c.old) && !c.intent.StartOver {
		dryrun.Problem(ctx, teardown.ErrRemoved)
	}
	return startup.CheckSettings(ctx, c.fork(ctx))
}

// checkObjects tests that the objects of the last checkpoint and of the savepoints exist.
func (c *checker) checkObjects(ctx context.Context) error {
	inventory, err := c.env.Store.List(ctx)
	if err != nil {
		return nil // CheckAccess reports it
	}
	bad, err := c.env.Store.FindDamage(ctx, c.old, inventory)
	bad = slices.DeleteFunc(bad, func(b checkpoint.BadObject) bool {
		_, _, isPlan := c.paths.ParseDefinition(b.Key)
		if isPlan { // the plan is known, or the manifest could not have been read
			dryrun.Note(ctx, "%s, so the job will write it again", b)
		}
		return isPlan
	})
	if len(bad) > 0 {
		return base.Damaged(errors.New(checkpoint.DescribeBad(bad)))
	}
	return err
}

// fork returns the environment of one check, whose notices become the check's notes.
func (c *checker) fork(ctx context.Context) *startup.Env {
	return c.env.Fork(func(text string) { dryrun.Note(ctx, "%s", text) })
}

// connect probes a sink or a function, or describes a source or lookup table.
func (c *checker) connect(ctx context.Context, n *plan.Node) error {
	if f, ok := n.Impl.(*udf.External); ok {
		return f.Check(ctx)
	}
	req := connectors.DescribeRequest{Env: c.env.ForConnectors("")}
	req.Warn = func(text string) { dryrun.Note(ctx, "%s", text) }
	req.Schemaless, req.JSONMembers = planner.Schemaless(c.plan)
	if n.Sink != nil {
		if p, ok := n.Impl.(connectors.Prober); ok {
			return p.Probe(ctx, req.Env)
		}
		return nil
	}
	if n.Lookup != nil {
		columns, version, err := n.Impl.(connectors.Table).Describe(ctx, req)
		if err == nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.tables.Nodes = append(c.tables.Nodes, planner.WithTable(n, planner.TableColumns(columns), version))
		}
		return err
	}
	req.Known = startup.KnownInput(ctx, c.env, c.intent, c.old, c.plan, n)
	req.Starting, req.SkipLost = true, n.Source.SkipLost
	req.Source = n.TableName()
	source := n.Impl.(connectors.Source)
	schema, splits, err := source.Describe(ctx, req)
	if errors.Is(err, connectors.ErrNoInput) && (c.intent.Invocation || startup.DiscovererOf(n) != nil) {
		dryrun.Note(ctx, "the job will wait for its first input: %v", err)
		return nil
	}
	if err != nil {
		return err
	}
	if req.Known != nil {
		splits = atCommitted(splits, req.Known.Splits)
	}
	schema = connectors.KeepAnnotations(batch.NormalizeSchema(schema), schema)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.inputs[n.Name] = preflight.Input{Source: source, Schema: schema, Splits: splits}
	return nil
}

// atCommitted returns the splits with the committed positions as their starts.
func atCommitted(splits, known []connectors.Split) []connectors.Split {
	committed := map[connectors.SplitID]connectors.Split{}
	for _, k := range known {
		k.Start = k.Position
		committed[k.ID] = k
	}
	splits = slices.Clone(splits)
	for i, s := range splits {
		if k, ok := committed[s.ID]; ok && s.Replaces == "" {
			splits[i] = k
		}
	}
	return splits
}

// bindColumns returns the columns of the sources and sinks, as far as they are known, and reports
// whether the whole plan is valid.
func (c *checker) bindColumns() (columns map[string]*arrow.Schema, bound bool) {
	p, schemas := startup.WithTables(c.plan, &c.tables), map[string]*arrow.Schema{}
	for name, in := range c.inputs {
		schemas[name] = in.Schema
	}
	columns, mistakes := planner.SinkColumns(p, schemas)
	columns[startup.DeadLetters] = worker.DeadSchema
	if slices.ContainsFunc(p.Nodes, func(n *plan.Node) bool { return n.Kind == plan.KindDeferred }) {
		return columns, false // Resolve has reported why
	}
	if slices.ContainsFunc(p.Nodes, func(n *plan.Node) bool {
		sourceUnknown := n.Source != nil && schemas[n.Name] == nil
		tableUnknown := n.Lookup != nil && c.tables.Node(n.Name) == nil
		return sourceUnknown || tableUnknown
	}) {
		c.report.Section("job").Problem(mistakes)
		return columns, false
	}
	graph, err := planner.Bind(p, schemas, c.intent.DisableRules...)
	c.report.Section("job").Problem(err)
	if err != nil {
		return columns, false
	}
	c.bound = graph.Plan
	for _, n := range graph.Stages[0].Sources {
		columns[n.Spec.Name] = n.Out.Columns
	}
	return columns, true
}

// read tests that the next records of a source can be read. Columns is nil if the plan is invalid.
func (c *checker) read(ctx context.Context, n *plan.Node, in preflight.Input, columns *arrow.Schema) error {
	unsupported := func(f arrow.Field) bool { return !batch.Supported(f.Type) }
	all := arrow.NewSchema(slices.DeleteFunc(in.Schema.Fields(), unsupported), nil)
	wait := min(checkWait, c.report.Timeout/2)
	env := c.env.ForConnectors("")
	env.Source = n.TableName()
	s, err := in.Read(ctx, env, cmp.Or(columns, all), checkRecords, wait)
	for _, err := range s.SetAside {
		dryrun.Problem(ctx, fmt.Errorf("%w; repair or delete the file", err))
	}
	if len(s.Bad) > 0 {
		text := fmt.Sprintf("%d of the next %d records are bad, such as %s: %s", len(s.Bad), s.Records, s.Bad[0].Position,
			s.Bad[0].Reason)
		if len(s.Bad) == s.Records && columns != nil {
			return fmt.Errorf("%s; %s", text, cmp.Or(s.Bad[0].Remedy, "check the format and the columns"))
		}
		dryrun.Note(ctx, "%s", text)
	}
	if errors.As(err, new(*connectors.Lost)) {
		if !n.Source.SkipLost {
			return fmt.Errorf("%w; to continue without them, set on_loss = 'skip'", err)
		}
		dryrun.Note(ctx, "%v", err)
		return nil
	}
	return err
}

func (c *checker) checkSink(ctx context.Context, n *plan.Node, columns *arrow.Schema) error {
	if closer, ok := n.Impl.(io.Closer); ok {
		defer closer.Close()
	}
	if _, ok := n.Impl.(connectors.Inspector); !ok {
		return nil
	}
	if columns == nil {
		dryrun.Note(ctx, "not tested, since its columns are unknown: whether the destination accepts the rows")
		return nil
	}
	p := c.plan
	if c.bound != nil && c.bound.Node(n.Name) != nil { // only there are captured sources marked
		p, n = c.bound, c.bound.Node(n.Name)
	}
	return startup.CheckSink(ctx, c.fork(ctx), c.intent, c.old, p, n, columns)
}

// checkStart makes the decisions of a real start, but commits nothing.
func (c *checker) checkStart(ctx context.Context) error {
	env := c.fork(ctx)
	defer env.Close()
	return startup.Check(ctx, env, c.intent, c.old)
}
