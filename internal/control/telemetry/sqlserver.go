package telemetry

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/sabot-stream/sabot/internal/base/clock"
)

// SQLServer holds the metrics of sabot sql --listen. No label names a job, a view or a user, because
// the readers of metrics have no grants. Its methods are safe for concurrent use.
//
// The server's health does not depend on the bucket, because no restart would end an outage. A
// server with the wrong role is therefore healthy, although its queries fail.
type SQLServer struct {
	*Process
	connections  prometheus.Gauge
	logins       prometheus.Counter
	failedLogins prometheus.Counter
	statements   prometheus.Histogram
	errors       *prometheus.CounterVec
}

// NewSQLServer returns the telemetry of a server. It calls ready at each request for /readyz.
func NewSQLServer(maxConnections int, c clock.Clock, ready func() error) *SQLServer {
	s := &SQLServer{Process: newProcess(nil, c, ready)}
	metrics := promauto.With(s.registry)
	metrics.NewGauge(prometheus.GaugeOpts{Name: "sabot_sql_connections_limit",
		Help: "The value of --max-connections."}).Set(float64(maxConnections))
	s.connections = metrics.NewGauge(prometheus.GaugeOpts{Name: "sabot_sql_connections",
		Help: "Clients that are logged in."})
	s.logins = metrics.NewCounter(prometheus.CounterOpts{Name: "sabot_sql_logins_total",
		Help: "Successful logins."})
	s.failedLogins = metrics.NewCounter(prometheus.CounterOpts{Name: "sabot_sql_failed_logins_total",
		Help: "Logins with an unknown user or a wrong password."})
	s.statements = metrics.NewHistogram(prometheus.HistogramOpts{
		Name:    "sabot_sql_statement_seconds",
		Help:    "Duration of statements, including those that fail.",
		Buckets: prometheus.ExponentialBuckets(0.00025, 2, 19),
	})
	s.errors = metrics.NewCounterVec(prometheus.CounterOpts{Name: "sabot_sql_errors_total",
		Help: "Errors sent to clients, by the class of their SQLSTATE."}, []string{"class"})
	// Create the series that alerts need now, so that their first error is an increase.
	for _, class := range []string{"53", "57", "58", "XX"} {
		s.errors.WithLabelValues(class)
	}
	return s
}

// LoggedIn counts a new session.
func (s *SQLServer) LoggedIn() {
	s.logins.Inc()
	s.connections.Inc()
}

// LoggedOut counts the end of a session.
func (s *SQLServer) LoggedOut() { s.connections.Dec() }

// Executed counts a statement.
func (s *SQLServer) Executed(took time.Duration) { s.statements.Observe(took.Seconds()) }

// Failed counts an error with the given SQLSTATE.
func (s *SQLServer) Failed(state string) {
	const classLength, invalidPassword = 2, "28P01"
	s.errors.WithLabelValues(state[:min(len(state), classLength)]).Inc()
	if state == invalidPassword {
		s.failedLogins.Inc()
	}
}
