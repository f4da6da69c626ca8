package mysql

import (
	"errors"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
)

// A read may wait long for DDL, and then fail because of it. The log must get the time to show that DDL.
func TestErrorAfterALock(t *testing.T) {
	f, locked := &feed{}, &table{trouble: trouble{since: wall.Now().Add(-time.Minute)}}
	unknownColumn := errors.New("unknown column")
	if err := errors.Join(f.postpone(locked, server.ErrLocked), f.postpone(locked, unknownColumn)); err != nil {
		t.Errorf("the first error stops the job: %v", err)
	}
	locked.trouble.failsSince = wall.Now().Add(-tableErrorPatience)
	if f.postpone(locked, unknownColumn) == nil {
		t.Error("an error that lasts does not stop the job")
	}
}
