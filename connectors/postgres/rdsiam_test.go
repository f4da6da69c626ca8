package postgres

import (
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/sabot-stream/sabot/internal/testutil/awstest"
)

// authenticateLikeRDS asks for a cleartext password, and verifies it as a token.
func authenticateLikeRDS(conn net.Conn) {
	defer conn.Close()
	b := pgproto3.NewBackend(conn, conn)
	first, _ := b.ReceiveStartupMessage() // here and below, the client reports any failure
	startup, ok := first.(*pgproto3.StartupMessage)
	if !ok {
		return
	}
	b.Send(&pgproto3.AuthenticationCleartextPassword{})
	_ = b.Flush()
	second, _ := b.Receive()
	password, ok := second.(*pgproto3.PasswordMessage)
	if !ok {
		return
	}
	host, rest, _ := strings.Cut(password.Password, "/?")
	query, _ := url.ParseQuery(rest)
	if host == conn.LocalAddr().String() && query.Get("Action") == "connect" &&
		query.Get("DBUser") == startup.Parameters["user"] && awstest.Verify(host, "eu-north-1", "rds-db", query) {
		b.Send(&pgproto3.AuthenticationOk{})
		b.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
	} else {
		b.Send(&pgproto3.ErrorResponse{Severity: "FATAL", Code: "28000", Message: "PAM authentication failed"})
	}
	_ = b.Flush()
}

func TestRDSIAM(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			authenticateLikeRDS(conn)
		}
	}()
	ctx, address := t.Context(), fmt.Sprintf("postgres://a%%20b+c@%s/shop?sslmode=disable", l.Addr())
	sink, source := (&Sink{URL: address, RDSIAM: true}).database(), Source{URL: address, RDSIAM: true}.database()
	awstest.Configure(t, "[default]\n"+awstest.Keys, "AWS_REGION=us-east-1")
	if _, err := sink.dial(ctx); !strings.Contains(fmt.Sprint(err), "rds-db:connect") ||
		strings.Contains(err.Error(), "X-Amz") {
		t.Errorf("with a token for another region: %v", err)
	}
	t.Setenv("AWS_REGION", "eu-north-1")
	both := (&Sink{URL: address, RDSIAM: true, PasswordFile: os.DevNull}).database()
	if _, err := both.dial(ctx); !strings.Contains(fmt.Sprint(err), "remove password_file") {
		t.Errorf("with a password file: %v", err)
	}
	conn, err := sink.dial(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(ctx)
	replication, err := (&feed{db: source}).dialReplication(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer replication.Close(ctx)
}
