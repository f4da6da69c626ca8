package postgres

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/connectors"
)

// The owners of a table are rows of outputsTable without a job. The column run has the table's OID, so that a
// table that is created again has no owner. The column sink has the table's name, and range has one owner as
// JSON. The number is the version of the record, and only the rows with the highest version count, because the
// user need not be allowed to delete rows. Each version also has a row with an empty range.

// ownerRecord locates the owners of a table.
type ownerRecord struct {
	outputs   string // the quoted name of outputsTable
	run, sink string
}

// findOwnerRecord returns nil if the table or outputsTable does not exist.
func (s *Sink) findOwnerRecord(ctx context.Context, db *sinkConn) (*ownerRecord, error) {
	t, err := describe(ctx, db, s.Table)
	if t == nil || err != nil {
		return nil, err
	}
	outputs, err := describe(ctx, db, t.schema+"."+outputsTable)
	if outputs == nil || err != nil {
		return nil, err
	}
	return &ownerRecord{outputs.sql(), fmt.Sprint("owners of ", t.oid), t.name}, nil
}

func (r *ownerRecord) read(ctx context.Context, db *sinkConn) (owners []connectors.Owner, version int64, err error) {
	query := fmt.Sprintf(`select range, number from %s where job = '' and run = $1 and sink = $2
		and number = (select max(number) from %[1]s where job = '' and run = $1 and sink = $2)`, r.outputs)
	err = db.transact(ctx, func() error {
		if err := db.admit(ctx, tableUse{}, r.outputs); err != nil {
			return err
		}
		var encoded string
		rows, _ := db.Query(ctx, query, r.run, r.sink)
		_, err := pgx.ForEachRow(rows, []any{&encoded, &version}, func() error { // also returns the error of Query
			var o connectors.Owner
			if json.Unmarshal([]byte(encoded), &o) == nil {
				owners = append(owners, o)
			}
			return nil
		})
		return err
	})
	slices.SortFunc(owners, func(a, b connectors.Owner) int { return a.Since.Compare(b.Since) })
	return owners, version, err
}

func formatVersion(version int64) string {
	if version == 0 {
		return ""
	}
	return strconv.FormatInt(version, 10)
}

// Place implements connectors.ClaimedSink.
func (s *Sink) Place() string { return fmt.Sprintf("table %s in %s", s.Table, s.database()) }

// Owners implements connectors.ClaimedSink.
func (s *Sink) Owners(ctx context.Context) ([]connectors.Owner, string, error) {
	db, err := s.database().connectSink(ctx)
	if err != nil {
		return nil, "", err
	}
	defer release(db.Conn)
	record, err := s.findOwnerRecord(ctx, db)
	if record == nil {
		return nil, "", markTransient(err)
	}
	owners, version, err := record.read(ctx, db)
	return owners, formatVersion(version), markTransient(err)
}

// SetOwners implements connectors.ClaimedSink.
func (s *Sink) SetOwners(ctx context.Context, owners []connectors.Owner, version string) error {
	db, err := s.database().connectSink(ctx)
	if err != nil {
		return err
	}
	defer release(db.Conn)
	record, err := s.findOwnerRecord(ctx, db)
	if record == nil { // without an error, the table has been dropped since the check, which Publish reports
		return markTransient(err)
	}
	encoded := []string{""}
	for _, o := range owners {
		text, _ := json.Marshal(o) // it has only strings, a boolean and a time
		encoded = append(encoded, string(text))
	}
	return markTransient(pgx.BeginTxFunc(ctx, db, writeOptions, func(tx pgx.Tx) error {
		if err := seizeLock(ctx, tx, lockName("", record.run, record.sink, ""), lockTimeout); err != nil {
			return err
		}
		if err := db.admit(ctx, tableUse{writes: true}, record.outputs); err != nil {
			return err
		}
		_, current, err := record.read(ctx, db)
		if err != nil {
			return err
		}
		if formatVersion(current) != version {
			return retry("another run has changed the owners of table %s", s.Table)
		}
		_, err = tx.Exec(ctx, "insert into "+record.outputs+` (job, run, sink, range, number)
			select '', $1::text, $2::text, unnest($3::text[]), $4::bigint
			on conflict (job, run, sink, range) do update set number = excluded.number`,
			record.run, record.sink, encoded, current+1)
		return err
	}))
}

// Release implements connectors.Releaser. It also deletes the marks of a mirrored table if they are the job's.
func (s *Sink) Release(ctx context.Context, req connectors.ReleaseRequest) error {
	hasMarks := false
	if s.mirrored != nil {
		found, err := s.Inspect(ctx, connectors.InspectRequest{Env: req.Env, Want: connectors.WantOtherWriter,
			EarlierRuns: req.Runs})
		if err != nil {
			return err
		}
		hasMarks = !found.HasOtherWriter
	}
	if s.copiesView() {
		if isHanded, err := s.releaseHandedTable(ctx, req); isHanded || err != nil {
			return err
		}
	}
	db, err := s.database().connectSink(ctx)
	if err != nil {
		return err
	}
	defer release(db.Conn)
	t, err := describe(ctx, db, s.Table)
	if t == nil {
		return markTransient(err)
	}
	if req.DeleteRows {
		if err := s.deleteRows(ctx, db); err != nil {
			return markTransient(fmt.Errorf("delete the rows of table %s: %w", s.Table, err))
		}
	}
	record, err := s.findOwnerRecord(ctx, db)
	if record == nil {
		return markTransient(err)
	}
	err = pgx.BeginTxFunc(ctx, db, writeOptions, func(pgx.Tx) error { return record.erase(ctx, db, req, hasMarks) })
	if sqlState(err) == insufficientPrivilege { // the rows do no harm, and the claim has been given up
		return nil
	}
	return markTransient(err)
}

func (s *Sink) deleteRows(ctx context.Context, db *sinkConn) error {
	d, err := s.describe(ctx, db)
	if err != nil {
		return err
	}
	return db.transact(ctx, func() error {
		if err := (&writer{sinkConn: db, table: d}).admitWrites(ctx); err != nil {
			return err
		}
		_, err := db.Exec(ctx, "delete from "+d.sql())
		return err
	})
}

// erase deletes the rows of a job from outputsTable, and the record of the table unless it has another owner.
// It drops outputsTable if that is empty then, and belongs to the user. Db must be in a transaction.
func (r *ownerRecord) erase(ctx context.Context, db *sinkConn, req connectors.ReleaseRequest, hasMarks bool) error {
	if _, err := db.Exec(ctx, "lock table "+r.outputs); err != nil {
		return err
	}
	if err := db.admit(ctx, tableUse{writes: true}, r.outputs); err != nil {
		return err
	}
	owners, _, err := r.read(ctx, db)
	if err != nil {
		return err
	}
	_, err = db.Exec(ctx, "delete from "+r.outputs+` where (job = $1 and run = any($2))
		or (job = '' and sink = $3 and case run when '' then $4::bool else $5::bool end)`,
		req.Job, req.Runs, r.sink, hasMarks, len(owners) == 0)
	if err != nil {
		return err
	}
	var isUnused bool
	err = db.QueryRow(ctx, "select not exists (select from "+r.outputs+`) and pg_get_userbyid(relowner) = current_user
		from pg_class where oid = $1::text::regclass`, r.outputs).Scan(&isUnused)
	if err == nil && isUnused {
		_, err = db.Exec(ctx, "drop table "+r.outputs)
	}
	return err
}
