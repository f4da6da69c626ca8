package sabot

import (
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan/hybrid"
)

// Then returns a source that reads first to its end and then switches to next, like Flink's
// hybrid source. Use it to backfill from an archive before following live data:
//
//	midnight := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
//	orders := sabot.Then(
//		file.Source{URL: "s3://archive/orders/*.parquet"},
//		kafka.Source{Brokers: brokers, Topic: "orders", Start: kafka.Since(midnight)},
//	)
//
// The start position of next is fixed at the job's first start, so rows that arrive during the
// backfill are not missed. If next deletes them before they are read, the job stops; see
// [SkipLost]. Rows in both inputs are read twice; use [ThenAt] to avoid that.
//
// The source has the columns whose names and types match in both inputs. first must be bounded and
// must not watch for new splits. Its data may be deleted once it has been read.
func Then(first, next connectors.Source) connectors.Source { return ThenAt(time.Time{}, first, next) }

// ThenAt is like [Then] for overlapping inputs. It takes the rows with an event time before at from
// first, and all other rows from next. The source needs [EventTime], and next must start early
// enough:
//
//	sabot.ThenAt(midnight,
//		file.Source{URL: "s3://archive/orders/*.parquet"},
//		kafka.Source{Brokers: brokers, Topic: "orders", Start: kafka.Since(midnight.Add(-time.Hour))},
//	)
func ThenAt(at time.Time, first, next connectors.Source) connectors.Source {
	return hybrid.Chain(at, first, next)
}
