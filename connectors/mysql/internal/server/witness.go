package server

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
	"github.com/zeebo/xxh3"
)

// witnessEvents is enough to include the first rows of a transaction.
const witnessEvents = 4

// Witness is evidence of a server's history: a digest of the first events of a transaction in its
// binlog. GTIDs are not enough, because a server that is restored from a backup assigns the same
// GTIDs again.
type Witness struct {
	Offset
	Events int    `json:"events"`
	Digest uint64 `json:"digest"`
}

var gtidEvents = []replication.EventType{
	replication.GTID_EVENT, replication.GTID_TAGGED_LOG_EVENT, replication.MARIADB_GTID_EVENT,
}

// framingEvents are not part of any transaction. Most are made up for each connection.
var framingEvents = []replication.EventType{
	replication.FORMAT_DESCRIPTION_EVENT, replication.ROTATE_EVENT, replication.STOP_EVENT,
	replication.PREVIOUS_GTIDS_EVENT, replication.HEARTBEAT_EVENT, replication.HEARTBEAT_LOG_EVENT_V2,
	replication.MARIADB_BINLOG_CHECKPOINT_EVENT, replication.MARIADB_GTID_LIST_EVENT,
	replication.MARIADB_START_ENCRYPTION_EVENT,
}

// IsFraming reports whether a type of event belongs to the binlog or the connection, instead of a
// transaction.
func IsFraming(t replication.EventType) bool { return slices.Contains(framingEvents, t) }

// remember keeps the head of an event if the next witness needs it.
func (b *Binlog) remember(head []byte) {
	size, end := binary.LittleEndian.Uint32(head[sizeAt:]), binary.LittleEndian.Uint32(head[logPosAt:])
	switch begins := slices.Contains(gtidEvents, typeOf(head)); {
	case begins && end > size:
		b.began = Offset{b.Offset.File, uint64(end - size)}
		b.first = append(b.first[:0], head)
	case begins: // it does not say where it is
		b.first = nil
	case len(b.first) > 0 && len(b.first) < witnessEvents && !IsFraming(typeOf(head)):
		b.first = append(b.first, head)
	}
}

// Witness returns the witness of the last transaction, or zero if there has been none.
func (b *Binlog) Witness() Witness {
	if len(b.first) == 0 {
		return Witness{}
	}
	w := Witness{Offset: b.began, Events: len(b.first)}
	for _, event := range b.first {
		w.Digest = xxh3.HashSeed(event, w.Digest)
	}
	return w
}

// Contradicts reports whether the binlog of the server with the given Settings.ID differs from a
// witness that it has provided. Conn leads to that server, and read has the transactions up to the witness.
func (a Address) Contradicts(ctx context.Context, conn *Conn, id string, w Witness, read GTIDs) (bool, error) {
	files, err := conn.rows("show binary logs")
	if err != nil || len(files) == 0 {
		return false, err
	}
	hasWitness := func(file []string) bool { return file[0] == w.File }
	i := slices.IndexFunc(files, hasWitness)
	if i < 0 { // it has been purged, unless the numbers have started over
		oldest := Offset{File: files[0][0]}
		isRenamed := strings.TrimRight(w.File, "0123456789") != strings.TrimRight(oldest.File, "0123456789")
		if !isRenamed && !w.Before(oldest) {
			return true, nil
		}
		// If a later file still has one of these GTIDs, the server has assigned it again.
		purged, err := conn.Purged()
		return err == nil && !purged.Contains(read), err
	}
	if !w.Before(parseOffset(files[i][0], files[i][1])) {
		return true, nil
	}
	b, err := a.openBinlog(ctx, id, func(c *Conn) error {
		return c.dumpFrom(w.Offset, replication.BINLOG_DUMP_NON_BLOCK)
	})
	if err != nil {
		return false, err
	}
	defer b.Close()
	for b.began = w.Offset; len(b.first) < w.Events; {
		event, rest, err := b.readHead()
		if err == nil {
			_, err = io.Copy(io.Discard, rest)
		}
		switch {
		case errors.Is(err, errEnded), code(err) == mysql.ER_MASTER_FATAL_ERROR_READING_BINLOG:
			// No transaction begins there, unless the server is going down or has just purged the
			// file.
			files, err = conn.rows("show binary logs")
			return slices.ContainsFunc(files, hasWitness), err
		case err != nil:
			return false, err
		case !IsFraming(typeOf(event)):
			b.first = append(b.first, event)
		}
	}
	return b.Witness() != w, nil
}
