package postgres

import (
	"context"
	"strings"

	"github.com/sabot-stream/sabot/connectors"
)

// Inspect implements connectors.Inspector.
func (s *Sink) Inspect(ctx context.Context, req connectors.InspectRequest) (found connectors.Inspection, err error) {
	if req.Schema != nil {
		if s.mirrored != nil {
			if err := s.checkNames(req.Schema); err != nil {
				return found, err
			}
		}
		if wrong := s.validate(req.Schema); len(wrong) > 0 {
			return found, invalid("%s", strings.Join(wrong, "; "))
		}
	}
	if s.mirrored == nil { // the table may be altered, and connections cache its definition
		defer s.Close()
	}
	err = s.with(ctx, s.connections().others, func(w *writer) (err error) {
		switch {
		case req.Schema != nil && s.mirrored != nil: // its columns come and go, so the last output identifies it
			if err := s.checkFeedback(ctx, w, req.Mirror, &found); err != nil {
				return err
			}
			found.Identity.LastOutput = new(uint64)
			*found.Identity.LastOutput, err = s.checkMirrored(ctx, w, req)
		case req.Schema != nil:
			found.Identity, err = s.check(ctx, w, req)
		case req.Wants(connectors.WantIdentity) && s.mirrored != nil:
			found.Identity, err = s.identifyMirrored(ctx, w, req)
		}
		if err == nil && req.Wants(connectors.WantEmpty|connectors.WantForeignRows) {
			err = s.inspectRows(ctx, w.sinkConn, req, &found)
		}
		if err == nil && req.Wants(connectors.WantOtherWriter) && s.mirrored != nil {
			found.HasOtherWriter, err = w.hasOtherWriter(ctx, req.Job, req.Runs())
		}
		if err == nil && req.Wants(connectors.WantHighestOutput) {
			found.HighestOutput, err = w.highestOutput(ctx, sinkID(req))
		}
		return err
	})
	return found, err
}

// sinkID names the job, the run and the sink of a request.
func sinkID(req connectors.InspectRequest) connectors.OutputID {
	return connectors.OutputID{Job: req.Job, Run: req.Run, Sink: req.Sink}
}

// inspectRows establishes the facts about the rows of the table. An audit reads all of its keys.
func (s *Sink) inspectRows(ctx context.Context, db *sinkConn, req connectors.InspectRequest,
	found *connectors.Inspection) error {
	t, err := describe(ctx, db, s.Table)
	if t == nil {
		found.Empty, found.OnlyOwnRows = true, true
		return err
	}
	if req.Wants(connectors.WantEmpty) {
		if found.Empty, err = db.isEmpty(ctx, t.tableName); err != nil {
			return err
		}
	}
	if !req.Wants(connectors.WantForeignRows) {
		return nil
	}
	d, err := s.describe(ctx, db)
	if err != nil {
		return err
	}
	return db.transact(ctx, func() error {
		// The casts of the keys may be explicit, so the table must be as safe as for a write.
		if err := db.admit(ctx, tableUse{tables: []string{d.sql()}, writes: true}); err != nil {
			return err
		}
		return found.SetAudit(s.audit(ctx, db, d, req.Job, req.Run))
	})
}

func (c *sinkConn) isEmpty(ctx context.Context, t tableName) (empty bool, err error) {
	err = c.queryTable(ctx, t, "select not exists (select from "+t.sql()+")").Scan(&empty)
	return empty, err
}
