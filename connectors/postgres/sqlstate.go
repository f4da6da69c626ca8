package postgres

import (
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
)

// SQLSTATE codes that need special handling.
const (
	protocolViolation      = "08P01" // also every error of PgBouncer
	invalidParameterValue  = "22023"
	foreignKeyViolation    = "23503"
	uniqueViolation        = "23505"
	exclusionViolation     = "23P01"
	readOnlyTransaction    = "25006"
	idleInTransaction      = "25P03"
	unknownDatabase        = "3D000"
	insufficientPrivilege  = "42501"
	undefinedColumn        = "42703"
	duplicateObject        = "42710"
	undefinedFunction      = "42883"
	undefinedTable         = "42P01"
	invalidColumnReference = "42P10"
	tooManyConnections     = "53300"
	limitExceeded          = "53400"
	notInRequiredState     = "55000"
	objectInUse            = "55006"
	lockNotAvailable       = "55P03"
)

// sqlState returns the SQLSTATE of an error, or an empty string.
func sqlState(err error) string {
	var e *pgconn.PgError
	if errors.As(err, &e) {
		return e.Code
	}
	return ""
}

// permanent reports whether retrying a statement is pointless: after a data exception (class 22), a
// constraint violation (23), a missing object or privilege (42), or an exceeded limit (54).
func permanent(err error) bool {
	c := sqlState(err)
	return len(c) == 5 && (c[:2] == "22" || c[:2] == "23" || c[:2] == "42" || c[:2] == "54")
}

// transient reports whether an error is known to pass without a change of the job or its tables.
func transient(err error) bool {
	switch code := sqlState(err); {
	case len(code) != 5:
		// During a failover, no host of the URL may have the role that target_session_attrs asks for.
		wrongRole := errors.Is(err, pgconn.ErrReadOnlyConnection) || errors.Is(err, pgconn.ErrStandbyConnection)
		return wrongRole || errors.Is(err, pgconn.ErrConnClosed) || connectors.IsTransient(err)
	case code == limitExceeded: // a setting, unlike the other shortages of its class
		return false
	case code == lockNotAvailable, code == objectInUse, code == idleInTransaction:
		return true
	default:
		// A broken connection (08), a deadlock or a conflict with recovery (40), a shortage of
		// connections, memory or disk space (53), or a server that stops or starts (57P).
		return code[:2] == "08" || code[:2] == "40" || code[:2] == "53" || code[:3] == "57P"
	}
}

// markTransient gives a transient error the kind Retry, unless it has a kind already. Without a kind,
// an error is retried only for connectors.Patience.
func markTransient(err error) error {
	if err == nil || sabot.KindOf(err) != sabot.Internal || !transient(err) {
		return err
	}
	return sabot.WithKind(sabot.Retry, err)
}

func retry(format string, args ...any) error {
	return sabot.WithKind(sabot.Retry, fmt.Errorf(format, args...))
}

// connectError describes and classifies a failed attempt to connect.
func connectError(target string, cause error) error {
	err := fmt.Errorf("connect to %s: %w", target, rootCause(cause))
	switch code := sqlState(cause); {
	case strings.HasPrefix(code, "28"), code == unknownDatabase, code == insufficientPrivilege:
		return sabot.WithKind(sabot.Invalid, err)
	case code == protocolViolation: // from a pooler, this may as well be a wrong password
		return fmt.Errorf("connect to %s: %w", target, loginRefusal{rootCause(cause).Error()})
	case transient(cause):
		return sabot.WithKind(sabot.Retry, err)
	}
	return err
}

// loginRefusal is a protocol violation at login. It hides its SQLSTATE, which is transient elsewhere.
type loginRefusal struct{ message string }

func (e loginRefusal) Error() string { return e.message }

// rootCause unwraps a connection error, which otherwise repeats its cause for every address.
func rootCause(err error) error {
	if e := (*pgconn.PgError)(nil); errors.As(err, &e) {
		return e
	}
	if e := (*net.OpError)(nil); errors.As(err, &e) {
		return e
	}
	return err
}
