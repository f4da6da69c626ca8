package coord

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// damageChange is the result of a verification that is not committed yet.
type damageChange struct {
	to *pb.Damage // nil: all objects exist
}

// Verified commits the result of verifying the job's objects, which is nil if all exist. From the
// manifest, it reaches the status, the page and the metrics.
func (m *Machine) Verified(damage *pb.Damage, now time.Time) {
	m.damage = &damageChange{damage}
	m.advance(now)
}

// RebuildDamaged ends the term if the next start can replace the damaged state of some operators.
// Otherwise the job continues until it needs that state.
func (m *Machine) RebuildDamaged(rejections []*pb.Rejection, now time.Time) {
	if m.end == nil && checkpoint.CopyWait(m.manifest, now) == 0 && m.canSetAside(rejections) {
		m.setAside(rejections, "the job's state is damaged")
	}
}

// recordDamage puts a pending result into the next manifest, and reports whether that changes it.
func (m *Machine) recordDamage(body *pb.Manifest) (changed bool) {
	if m.damage == nil {
		return false
	}
	changed = !proto.Equal(body.Damage, m.damage.to)
	body.Damage, m.damage = m.damage.to, nil
	return changed
}
