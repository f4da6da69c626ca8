package connectors

import (
	"context"
	"errors"
)

// ErrGaveWay is wrapped by the error of a read that has ended because the database needed its table for
// something else, such as a migration. The same read may succeed later.
var ErrGaveWay = errors.New("the read has given way to another session of the database")

// Queryable is a Source that a one-off query can read. Only a job can read other sources.
type Queryable interface {
	// Current returns the source as it must be configured to deliver the rows that its input has
	// now, instead of following the input. It must not use the network.
	Current() Current
}

// Current describes how a one-off query reads a source.
type Current struct {
	Source Source
	End    CurrentEnd
	// Changelog is set if the input is a table of a database. Its schema is a [ChangeSchema] with
	// the key that the database enforces. The query describes it, but never opens it.
	Changelog Source
	// Lock is set by a database whose snapshots do not cover migrations, such as a swap of two tables.
	Lock LockFunc
}

// LockFunc protects a table from migrations until a statement ends; see OpenRequest.Statement. A statement that
// names several such tables locks all of them before it opens a reader. A later call may fail.
type LockFunc func(ctx context.Context, statement SharedClientFunc) error

// CurrentEnd says how a one-off query finds the end of a source's current rows.
type CurrentEnd uint8

// With EndOfCopy and EndOfLag, the source is read as in a dry run (see [IsDryRun]), so that it
// leaves no replication slot or committed offsets behind.
const (
	// EndOfSplits means that the splits are bounded.
	EndOfSplits CurrentEnd = iota
	// EndOfCopy means that a reader returns io.EOF once it has copied the table.
	EndOfCopy
	// EndOfLag means that the readers never end. Each is a [Lagger], and the query stops reading
	// it once its lag is 0 rows.
	EndOfLag
)
