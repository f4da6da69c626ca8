package postgres

import (
	"context"
	"fmt"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/secret"
)

// The kinds of resources.
const (
	slotKind        = "replication slot"
	publicationKind = "publication"
	guardKind       = "the event triggers of publication"
)

// Resources implements connectors.Provisioner. A publication that the user has named may serve other jobs
// too, so the job never removes it. A slot can serve only one job.
func (s Source) Resources(env connectors.Env) []connectors.Resource {
	isNamed := s.Publication != ""
	s = s.inJob(env)
	name, address := s.database().names()
	resource := func(kind, object, removal string) connectors.Resource {
		return connectors.Resource{Kind: kind, Name: object, System: "postgres " + name, Server: address,
			Admin: admin{s.database(), s.Create}, Access: s.database().access(), Removal: removal}
	}
	slot := resource(slotKind, s.slot(env.Job), dropSlot(s.slot(env.Job)))
	slot.Named = s.Slot != ""
	slot.Expendable = s.createsSlot()
	publication := resource(publicationKind, s.publication(), dropPublication(s.publication()))
	publication.Borrowed = isNamed
	publication.Expendable = s.Create && s.isOnDemand()
	if s.mirror == nil {
		return []connectors.Resource{slot, publication}
	}
	guard := resource(guardKind, s.publication(), dropGuard(s.publication()))
	guard.Borrowed = isNamed
	guard.Expendable = publication.Expendable
	return []connectors.Resource{slot, guard, publication}
}

func dropPublication(name string) string { return "drop publication " + quoteIfNeeded(name) }

// dropGuard also drops the event triggers, which depend on the function.
func dropGuard(publication string) string {
	return "drop function " + quoteIfNeeded(guardSchema, publication) + "() cascade"
}

// access returns a connectors.Resource.Access: the variable that has the whole URL, or else the URL of a server on
// this machine without its password, or nothing.
func (d database) access() string {
	if variable := secret.VariableWith(d.url); variable != "" {
		if d.rdsIAM {
			return "$" + variable + iamSuffix
		}
		return "$" + variable
	}
	c, err := pgx.ParseConfig(d.url)
	if err != nil || !isLocal(c.Host) {
		return ""
	}
	local := "postgres:?" + url.Values{"host": {c.Host}, "port": {strconv.Itoa(int(c.Port))}, "user": {c.User},
		"dbname": {c.Database}}.Encode()
	if secret.RedactValues(local) != local {
		return ""
	}
	return local
}

const iamSuffix = " rds_iam"

func isLocal(host string) bool {
	address, err := netip.ParseAddr(host)
	return host == "localhost" || strings.HasPrefix(host, "/") || (err == nil && address.IsLoopback())
}

// Reconnect is the connectors.Reconnector for slots and publications. It lets a job remove them after an edit has
// removed its last source in their database. Pass it to run.Reconnect.
func Reconnect(r connectors.Resource) (connectors.ResourceAdmin, string) {
	if !strings.HasPrefix(r.System, "postgres ") {
		return nil, ""
	}
	var d database
	if variable, ok := strings.CutPrefix(r.Access, "$"); ok {
		variable, d.rdsIAM = strings.CutSuffix(variable, iamSuffix)
		if _, err := pgx.ParseConfig(os.Getenv(variable)); err == nil {
			d.url, _ = secret.LookupEnv(variable)
		}
	} else if local, err := url.Parse(r.Access); err == nil {
		// The URL is built anew, because other options could name more hosts, or files with secrets.
		options := url.Values{}
		for _, name := range []string{"host", "port", "user", "dbname"} {
			options.Set(name, local.Query().Get(name))
		}
		if host := options.Get("host"); isLocal(host) && !strings.Contains(host, ",") {
			d.url = "postgres:///?" + options.Encode()
		}
	}
	if d.url == "" {
		return nil, ""
	}
	return admin{db: d}, d.String()
}

// admin implements connectors.ResourceAdmin.
type admin struct {
	db     database
	create bool // the job creates its slot itself
}

// IsTaken implements connectors.ResourceAdmin. If the user creates the slot, then its existence means nothing,
// but the server's statistics show whether it has been read; see feed.markSlot.
func (a admin) IsTaken(ctx context.Context, r connectors.Resource) (taken bool, err error) {
	db, err := a.db.connect(ctx)
	if err != nil {
		return false, err
	}
	defer release(db)
	if r.Kind != slotKind {
		return false, nil
	}
	err = db.QueryRow(ctx, `select exists (select from pg_replication_slots
		where slot_name = $1 and database = current_database() and (active or $2))`, r.Name, a.create).Scan(&taken)
	if err == nil && !taken {
		taken, err = hasBeenRead(ctx, db, r.Name)
	}
	return taken, markTransient(err)
}

// List implements ownership.Lister.
func (a admin) List(ctx context.Context, kind string) (map[string]bool, error) {
	query := map[string]string{
		slotKind:        "select slot_name::text, active from pg_replication_slots where database = current_database()",
		publicationKind: "select pubname::text, false from pg_publication",
		guardKind: `select proname::text, false from pg_proc p join pg_namespace n on n.oid = pronamespace
			where nspname = ` + literal(guardSchema),
	}[kind]
	db, err := a.db.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer release(db)
	all := map[string]bool{}
	var name string
	var isActive bool
	rows, _ := db.Query(ctx, query) // the rows report the error
	_, err = pgx.ForEachRow(rows, []any{&name, &isActive}, func() error {
		all[name] = isActive
		return nil
	})
	return all, markTransient(err)
}

// IsAhead implements ownership.Advancer. A job confirms only what it has committed, so someone else has read a
// slot that is past all its positions in the slot's database.
func (a admin) IsAhead(ctx context.Context, r connectors.Resource, positions []connectors.Position) (bool, error) {
	if r.Kind != slotKind {
		return false, nil
	}
	db, err := a.db.connect(ctx)
	if err != nil {
		return false, err
	}
	defer release(db)
	incarnation, err := incarnationOf(ctx, db)
	if err != nil {
		return false, markTransient(err)
	}
	var read lsn
	for _, at := range positions {
		// Other connectors have positions too. The incarnation may lack the system identifier.
		if p, err := decodePosition(at); err == nil && strings.HasSuffix("/"+p.History.Database, "/"+incarnation) {
			read = max(read, p.LSN)
		}
	}
	if read == 0 {
		return false, nil
	}
	var isAhead bool
	err = db.QueryRow(ctx, `select exists (select from pg_replication_slots where slot_name = $1
		and database = current_database() and confirmed_flush_lsn > $2::text::pg_lsn)`, r.Name, read.String()).Scan(&isAhead)
	return isAhead, markTransient(err)
}

// IsLeftBehind implements ownership.Locator. A replica or a restored copy has the system identifier
// of its original, and may have its slots too. Only the time of its start shows that a server is
// the same.
//
// A publication retains nothing. Dropping it on the former server would also drop it on a replica
// that the job now reads.
func (a admin) IsLeftBehind(ctx context.Context, r connectors.Resource, positions []connectors.Position) (bool, error) {
	if r.Kind != slotKind {
		return false, nil
	}
	db, err := a.db.connect(ctx)
	if err != nil {
		return false, err
	}
	defer release(db)
	var started string
	if err := db.QueryRow(ctx, "select "+startedAt+"::text").Scan(&started); err != nil {
		return false, markTransient(err)
	}
	for _, at := range positions {
		if p, err := decodePosition(at); err == nil && p.History.Started == started {
			return false, nil
		}
	}
	return true, nil
}

// hasBeenRead reports whether the server has decoded a transaction for a slot since it has last crashed. Servers
// before version 14 do not count that.
func hasBeenRead(ctx context.Context, db *pgx.Conn, slot string) (isRead bool, err error) {
	err = db.QueryRow(ctx, "select exists (select from pg_stat_replication_slots where slot_name = $1 and total_txns > 0)",
		slot).Scan(&isRead)
	if sqlState(err) == undefinedTable {
		return false, nil
	}
	return isRead, err
}

// markSlot makes sure that a slot that the user has named and created counts as read, even in an idle database.
// It logs an empty message, which changes no table, and needs no privilege.
func (f *feed) markSlot(ctx context.Context) error {
	if s := f.tables[0].source; s.Slot == "" || s.Create || f.server.Standby {
		return nil
	}
	isRead, err := hasBeenRead(ctx, f.queries, f.slot)
	if err == nil && !isRead {
		_, err = f.queries.Exec(ctx, "select pg_logical_emit_message(true, 'sabot', '')")
	}
	if sqlState(err) == insufficientPrivilege { // the first real transaction has the same effect
		return nil
	}
	return err
}

// takeOverSlot moves a named slot to the job's first snapshot, before which the job needs no changes. An earlier
// owner can then tell that the slot is no longer its own, even if this run ends before it confirms a position.
func (f *feed) takeOverSlot(ctx context.Context, at lsn) error {
	if f.tables[0].source.Slot == "" || slices.ContainsFunc(f.tables, func(t *capture) bool { return t.Position != "" }) {
		return nil
	}
	_, err := f.queries.Exec(ctx, "select pg_replication_slot_advance($1, $2::text::pg_lsn)", f.slot, at.String())
	if err != nil && sqlState(err) != objectInUse { // acquireSlot ends the other connection later
		return fmt.Errorf("advance replication slot %s: %w", f.slot, err)
	}
	return nil
}

// Remove implements connectors.ResourceAdmin.
func (a admin) Remove(ctx context.Context, r connectors.Resource) error {
	db, err := a.db.connect(ctx)
	if err != nil {
		return err
	}
	defer release(db)
	switch r.Kind {
	case slotKind:
		err = removeSlot(ctx, db, r.Name)
	case publicationKind:
		err = dropIf(ctx, db, dropPublication(r.Name), "select from pg_publication where pubname = $1", r.Name)
	case guardKind:
		err = removeGuard(ctx, db, r.Name)
	default:
		err = invalid("PostgreSQL has no %s", r.Kind)
	}
	if sqlState(err) == insufficientPrivilege && r.Kind != slotKind { // A slot would keep retaining the log.
		return fmt.Errorf("%w: %w", connectors.ErrNotOwner, err)
	}
	return markTransient(err)
}

// removeSlot drops a slot. A process of the job may still be reading it, and may reconnect once or twice.
func removeSlot(ctx context.Context, db *pgx.Conn, name string) error {
	const ofSlot = " from pg_replication_slots where slot_name = $1 and database = current_database()"
	for began := wall.Now(); ; {
		_, err := db.Exec(ctx, "select pg_drop_replication_slot(slot_name)"+ofSlot, name)
		if sqlState(err) != objectInUse || wall.Now().Sub(began) > slotTimeout {
			return err
		}
		if _, err := db.Exec(ctx, "select pg_terminate_backend(active_pid)"+ofSlot, name); err != nil {
			return err
		}
		if err := wall.Sleep(ctx, 20*time.Millisecond); err != nil {
			return err
		}
	}
}

func removeGuard(ctx context.Context, db *pgx.Conn, publication string) error {
	err := dropIf(ctx, db, dropGuard(publication), `select from pg_proc p join pg_namespace n on n.oid = pronamespace
		where nspname = `+literal(guardSchema)+" and proname = $1", publication)
	if err != nil {
		return err
	}
	// The guards of all mirrors share the schema, so the last one drops it.
	_, err = db.Exec(ctx, "drop schema if exists "+identifier(guardSchema))
	if sqlState(err) != "" && !transient(err) {
		return nil
	}
	return err
}

// dropIf runs a statement if a query returns a row. DROP IF EXISTS would need privileges even if there is nothing.
func dropIf(ctx context.Context, db *pgx.Conn, statement, query string, args ...any) error {
	var exists bool
	if err := db.QueryRow(ctx, "select exists ("+query+")", args...).Scan(&exists); err != nil || !exists {
		return err
	}
	if _, err := db.Exec(ctx, setLockTimeout(lockTimeout)+"; "+statement); err != nil {
		return fmt.Errorf("%s: %w", statement, err)
	}
	return nil
}
