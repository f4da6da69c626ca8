package fresh

import (
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control/health"
)

const (
	// Path is where a leader accepts syncs by POST.
	Path = "/v1/sync"
	// WakeAlias is the alias of a Lambda function through which readers invoke it.
	WakeAlias = "wake"
	// WakeEvent is the payload of such an invocation. The function substitutes it for any payload
	// that arrives through the alias.
	WakeEvent = `{"sabot":"wake"}`

	// pollTime is how long a leader waits for a round before it says what the round is waiting for.
	pollTime = 500 * time.Millisecond
	// These bound the size of messages in bytes. A reply may name all tables of a mirror.
	maxRequest = 64 << 10
	maxReply   = 4 << 20
)

// request is the body of a POST to Path.
type request struct {
	Nonce  string `json:"nonce"`
	Edit   bool   `json:"edit,omitempty"`   // as in coord.SyncRequest
	Verify bool   `json:"verify,omitempty"` // likewise
	Ticket string `json:"ticket,omitempty"` // from the previous reply, to keep waiting for the same round

	Lists        bool `json:"lists,omitempty"`         // as in coord.SyncRequest
	Defaults     bool `json:"defaults,omitempty"`      // likewise
	OnlyRequests bool `json:"only_requests,omitempty"` // likewise
}

// Reply is the answer of a leader or of a woken function.
type Reply struct {
	// Done says that the checkpoint with this basis and epoch includes all earlier input.
	Done  bool   `json:"done"`
	Basis string `json:"basis,omitempty"`
	Epoch uint64 `json:"epoch,omitempty"`
	// Skipped names unreachable sources, whose input that checkpoint may lack.
	Skipped []string `json:"skipped,omitempty"`
	Delay   string   `json:"delay,omitempty"` // as in Result

	// Waiting says what the job is waiting for. With Done, it describes one of Skipped.
	Waiting string `json:"waiting,omitempty"`
	// Ticket identifies the open round. It is empty if the next request must begin a new one.
	Ticket string `json:"ticket,omitempty"`
}

// Completed returns the reply of a job whose manifest includes all earlier input.
func Completed(manifest *pb.Manifest) Reply {
	return Reply{Done: true, Basis: health.BasisOf(manifest), Epoch: manifest.Epoch}
}

// isCoveredBy reports whether a manifest includes all input that the reply's checkpoint does.
func (r Reply) isCoveredBy(manifest *pb.Manifest) bool {
	return r.Basis == health.BasisOf(manifest) && r.Epoch <= manifest.Epoch
}
