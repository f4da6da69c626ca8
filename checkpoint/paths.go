package checkpoint

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
)

// maxName is the maximum length of a job name in bytes.
const maxName = 100

// CheckName returns an Invalid error unless name is a valid job name: at most 100 lower-case
// letters, digits, '.', '_' and '-', beginning with a letter or a digit.
func CheckName(name string) error {
	bad := func(why string) error {
		return base.WithKind(base.Invalid, fmt.Errorf("job name %.120q: %s", name, why))
	}
	switch {
	case name == "":
		return bad("is empty")
	case len(name) > maxName:
		return bad(fmt.Sprintf("is longer than %d bytes", maxName))
	}
	for i, c := range []byte(name) {
		switch {
		case c >= 'a' && c <= 'z', c >= '0' && c <= '9':
		case (c == '.' || c == '_' || c == '-') && i > 0:
		case c == '.' || c == '_' || c == '-':
			return bad("must begin with a lower-case letter or a digit")
		default:
			return bad("may hold only lower-case letters, digits, '.', '_' and '-'")
		}
	}
	return nil
}

// Paths builds the key of every object of one job.
type Paths struct{ job string }

// NewPaths returns the paths of a job. The name must be valid, see CheckName.
func NewPaths(job string) Paths { return Paths{job} }

// Job returns the job's name.
func (p Paths) Job() string { return p.job }

// Prefix returns the common prefix of the keys of all objects of the job. It ends with a slash.
func (p Paths) Prefix() string { return p.job + "/" }

// Current returns the key of the committed manifest.
func (p Paths) Current() string { return p.job + "/CURRENT" }

// Backup returns the key of the copy of CURRENT; see Store.WriteBackup.
func (p Paths) Backup() string { return p.job + "/BACKUP" }

// Lease returns the key of the lease object.
func (p Paths) Lease() string { return p.job + "/LEASE" }

// Failures returns the key of the job's stored failures and outages.
func (p Paths) Failures() string { return p.job + "/FAILURES" }

// Pulse returns the key of the object that says how fresh the job's views are.
func (p Paths) Pulse() string { return p.job + "/PULSE" }

// Answers returns the key of the uncommitted answers of external functions. It may be deleted at any time.
func (p Paths) Answers() string { return p.job + "/ANSWERS" }

// OwnerRequests returns the key of the requests of the job's owner, such as repairs.
func (p Paths) OwnerRequests() string { return p.job + "/REQUESTS" }

// Deployed returns the key of the marker that Terraform writes. Until sabot rm has deleted it, the
// job's deployment cannot be destroyed.
func (p Paths) Deployed() string { return p.job + "/DEPLOYED" }

// Verified returns the key of the results and the progress of verifying mirrored tables. It may be
// deleted at any time.
func (p Paths) Verified() string { return p.job + "/VERIFIED" }

// Requests returns the key of the clients' pending requests. It lies outside the job's prefix, because a SQL
// server writes it. No job has the name _requests.
func (p Paths) Requests() string { return "_requests/" + p.job }

// Attempts returns the key of the number of processes that have begun to compile a client's request. It may be
// deleted at any time.
func (p Paths) Attempts() string { return p.job + "/ATTEMPTS" }

// Owns reports whether a key is one that the job writes. Users may keep other objects below the
// job's prefix, such as its input. If there is no such job, a name such as CURRENT may be theirs
// too; see ProvesJob.
func (p Paths) Owns(key string) bool {
	name, ok := strings.CutPrefix(key, p.Prefix())
	if !ok {
		return false
	}
	return p.ProvesJob(key) || fixedName.MatchString(name) || lettersName.MatchString(name) ||
		replayName.MatchString(name)
}

// ProvesJob reports whether a key is so distinctive that only the job can have chosen it.
func (p Paths) ProvesJob(key string) bool {
	_, _, isPack := p.ParsePack(key)
	_, _, isShuffle := p.ParseShuffle(key)
	_, isCopy := p.ParseCopy(key)
	_, _, isDefinition := p.ParseDefinition(key)
	return isPack || isShuffle || isCopy || isDefinition || key == p.Requests()
}

// These patterns match keys without the job's prefix.
var (
	// Only earlier builds wrote REPAIR.
	fixedName = regexp.MustCompile(`^(CURRENT|BACKUP|LEASE|STANDBY|FAILURES|PULSE|ANSWERS|REPAIR|ATTEMPTS|` +
		`REQUESTS|DEPLOYED|VERIFIED|probe-[0-9a-f]{16})$`)
	// lettersName covers Dead, Refused and Repairs.
	lettersName = regexp.MustCompile(`^(dead/[0-9a-f]{8}/(.+-.+-)?|repairs/[0-9a-f]{8}/)\d{10,}-\d{4,}\.jsonl$`)
	replayName  = regexp.MustCompile(`^replays/[0-9a-f]{8}/\d{10}\.json$`)
)

// Packs returns the common prefix of the keys of all packs.
func (p Paths) Packs() string { return p.job + "/packs/" }

// Pack returns the key of a pack of snapshot n under a term. random makes the key unique: it must
// be new for each pack, and consist of lower-case letters and digits.
func (p Paths) Pack(term, n uint64, random string) string {
	return fmt.Sprintf("%s/packs/%016x-%016x-%s", p.job, term, n, random)
}

// ParsePack extracts the term and snapshot number from a key, if it is a pack of this job.
func (p Paths) ParsePack(key string) (term, n uint64, ok bool) {
	return parseNumbered(key, p.Packs())
}

// Shuffle returns the key of a shuffle object. random must be new, and consist of at least 16 hex
// digits. It comes first because S3 limits the request rate per prefix. The key lies among the
// packs, so that one listing finds both.
func (p Paths) Shuffle(term, generation uint64, random string) string {
	return fmt.Sprintf("%s%s-%x-%x.shuffle", p.Packs(), random, term, generation)
}

var shuffleName = regexp.MustCompile(`^[0-9a-f]{16,}-([0-9a-f]{1,16})-([0-9a-f]{1,16})\.shuffle$`)

// ParseShuffle extracts the term and generation from a key, if it is a shuffle object of this job.
func (p Paths) ParseShuffle(key string) (term, generation uint64, ok bool) {
	rest, ok := strings.CutPrefix(key, p.Packs())
	m := shuffleName.FindStringSubmatch(rest)
	if !ok || m == nil {
		return 0, 0, false
	}
	term, _ = strconv.ParseUint(m[1], 16, 64) // 16 hex digits always fit
	generation, _ = strconv.ParseUint(m[2], 16, 64)
	return term, generation, true
}

// numbered matches the last element of the keys of packs, copies and definitions.
var numbered = regexp.MustCompile(`^[0-9a-f]{16}-[0-9a-f]{16}-[0-9a-z]+$`)

func parseNumbered(key, prefix string) (term, n uint64, ok bool) {
	rest, ok := strings.CutPrefix(key, prefix)
	if !ok || !numbered.MatchString(rest) {
		return 0, 0, false
	}
	term, _ = strconv.ParseUint(rest[:16], 16, 64) // 16 hex digits always fit
	n, _ = strconv.ParseUint(rest[17:33], 16, 64)
	return term, n, true
}

// Copies returns the common prefix of the keys of all copies of manifests.
func (p Paths) Copies() string { return p.job + "/copies/" }

// Copy returns the key of a pinned manifest.
func (p Paths) Copy(pin *pb.Pin) string {
	return fmt.Sprintf("%s%016x-%016x-%s", p.Copies(), pin.Term, pin.Epoch, pin.Id)
}

// ParseCopy returns the term in the key of a copy of this job. ok is false for any other key.
func (p Paths) ParseCopy(key string) (term uint64, ok bool) {
	term, _, ok = parseNumbered(key, p.Copies())
	return term, ok
}

// Definitions returns the common prefix of the keys of all definitions.
func (p Paths) Definitions() string { return p.job + "/plans/" }

// Definition returns the keys of the two objects of a definition. The arguments are as for Pack.
func (p Paths) Definition(term, n uint64, random string) []string {
	stem := fmt.Sprintf("%s%016x-%016x-%s", p.Definitions(), term, n, random)
	return []string{stem + "a", stem + "b"}
}

// ParseDefinition is like ParsePack, for a definition.
func (p Paths) ParseDefinition(key string) (term, n uint64, ok bool) {
	return parseNumbered(key, p.Definitions())
}

// deadLetters returns the common prefix of the keys of the dead letters of all runs.
func (p Paths) deadLetters() string { return p.job + "/dead/" }

// followsCommit reports whether key names an object that only a job with a committed manifest
// writes. A first start that is killed leaves others, such as the lease and its definition.
func (p Paths) followsCommit(key string) bool {
	_, _, isPack := p.ParsePack(key)
	_, isCopy := p.ParseCopy(key)
	return isPack || isCopy || key == p.Backup() || strings.HasPrefix(key, p.deadLetters())
}

// DeadOf returns the common prefix of the keys of a run's dead letters.
func (p Paths) DeadOf(run string) string { return p.deadLetters() + run + "/" }

// Dead returns the key of the dead letters in section index of a snapshot.
func (p Paths) Dead(run string, snapshot uint64, index uint32) string {
	return fmt.Sprintf("%s%010d-%04d.jsonl", p.DeadOf(run), snapshot, index)
}

// RepairsOf returns the common prefix of the keys of a run's repairs.
func (p Paths) RepairsOf(run string) string { return p.job + "/repairs/" + run + "/" }

// Repairs returns the key of the failures that ended in a snapshot. The index is as for Dead.
func (p Paths) Repairs(run string, snapshot uint64, index uint32) string {
	return fmt.Sprintf("%s%010d-%04d.jsonl", p.RepairsOf(run), snapshot, index)
}

// ListJobs returns the sorted names of the jobs in a bucket. It lists the whole bucket. Jobs that
// have only ever failed to start, or have lost their manifest, are included.
func ListJobs(ctx context.Context, bucket objstore.Bucket) ([]string, error) {
	var jobs []string
	for o, err := range bucket.List(ctx, "") {
		if err != nil {
			return nil, fmt.Errorf("list jobs: %w", err)
		}
		name, object, _ := strings.Cut(o.Key, "/")
		// Any folder of input may be named dead, so dead letters do not identify a job.
		paths := NewPaths(name)
		hasState := paths.followsCommit(o.Key) && !strings.HasPrefix(o.Key, paths.deadLetters())
		identifiesJob := object == "CURRENT" || object == "FAILURES" || hasState
		if identifiesJob && CheckName(name) == nil {
			jobs = append(jobs, name)
		}
	}
	return slices.Compact(jobs), nil
}

// Refused returns the key of the dead letters that a sink rejected from one section of an output.
func (p Paths) Refused(run, sink, rng string, number uint64, section int) string {
	return fmt.Sprintf("%s%04d.jsonl", p.RefusedOf(run, sink, rng, number), section)
}

// RefusedOf returns the common prefix of the keys that Refused returns for one output.
func (p Paths) RefusedOf(run, sink, rng string, number uint64) string {
	return fmt.Sprintf("%s%s-%s-%010d-", p.DeadOf(run), sink, rng, number)
}

// Replay returns the key of a run's request to replay dead letters. Requests are numbered from 0.
func (p Paths) Replay(run string, number uint64) string {
	return fmt.Sprintf("%s/replays/%s/%010d.json", p.job, run, number)
}
