package mysql

import (
	"fmt"
	"time"

	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/sabot-stream/sabot/connectors"
)

// A dump of a server with GTIDs sets sql_log_bin = 0, so restoring a table from one leaves no trace in
// the log. It does change the table's creation time. So do ALTER and OPTIMIZE, but the log has those.

// creationCheckInterval is the time between two lookups of all creation times.
const creationCheckInterval = 30 * time.Second

// readCreationTimes returns the creation times that are due for a check, in seconds since 1970. That of a
// table is the latest among those whose rows its ledger stores. The call must precede the lookup of the log's
// end, so that the log has the DDL which explains them.
func (f *feed) readCreationTimes() (map[*table]int64, error) {
	isDue := wall.Now().Sub(f.creationChecked) >= creationCheckInterval
	tables := f.filter(func(t *table) bool { return t.keepsTable() && (isDue || t.at.CreatedBy == 0) })
	if isDue {
		f.creationChecked = wall.Now()
	}
	if len(tables) == 0 {
		return nil, nil
	}
	var names []connectors.TableName
	for _, t := range tables {
		for _, i := range t.copyOrder {
			names = append(names, t.relations[i].catalog.Name)
		}
	}
	byName, err := f.conn.CreationTimes(f.settings, names)
	times := map[*table]int64{}
	for _, t := range tables {
		times[t] = 1 // 0 would be due again at once
		for _, i := range t.copyOrder {
			times[t] = max(times[t], byName[f.settings.FoldTable(t.relations[i].catalog.Name)])
		}
	}
	return times, err
}

// checkCreationTimes abandons the tables that have been created later than the log explains.
func (f *feed) checkCreationTimes(times map[*table]int64) error {
	for t, created := range times {
		// A table that has just been abandoned may have been replaced since the lookup.
		if created <= t.at.CreatedBy || t.stale {
			continue
		}
		// MariaDB reports the time of a file, which changes when a stopped server's files are copied.
		// Started may be a second early.
		mayBeCopied := f.conn.MariaDB && created <= f.settings.Started+1
		if t.at.CreatedBy != 0 && !mayBeCopied {
			why := fmt.Sprintf("it was created or rebuilt at %s by a session with sql_log_bin = 0",
				time.Unix(created, 0).UTC().Format(time.RFC3339))
			if len(t.copyOrder) > 1 {
				why += ", or a table through which cascades reach it was"
			}
			if err := f.abandon(t, connectors.Replaced, why); err != nil {
				return err
			}
		}
		t.at.CreatedBy, f.moved = created, true
	}
	return nil
}

// explainCreationTime accepts the creation time that DDL in the log may have given a table.
func (t *table) explainCreationTime(header *replication.EventHeader, e *replication.QueryEvent) {
	// The duration includes the delay of a replica. Both numbers are rounded down to seconds.
	ended := int64(header.Timestamp) + int64(int32(e.ExecutionTime)) + 1
	t.at.CreatedBy = max(t.at.CreatedBy, ended)
}
