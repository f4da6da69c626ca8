package lake

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"
	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/objstore"
)

// Change describes a snapshot. Even an empty one moves the branch, and so makes concurrent commits fail.
type Change struct {
	Added      []iceberg.DataFile
	Uploads    *Uploads           // the files of Added that are not written yet; may be nil
	Removed    []File             // from Table.Files
	Rewrites   bool               // the rows of the table stay the same
	Summary    iceberg.Properties // of the snapshot
	Properties iceberg.Properties // of the table; others stay
	Parent     *table.Snapshot    // rolls the table back to an ancestor first; nil: the current snapshot
}

func (c Change) operation() table.Operation {
	data := len(slices.DeleteFunc(slices.Clone(c.Added), func(f iceberg.DataFile) bool {
		return f.ContentType() != iceberg.EntryContentData
	}))
	switch {
	case c.Rewrites:
		return table.OpReplace
	case len(c.Removed) == 0 && data == len(c.Added):
		return table.OpAppend
	case data == 0:
		return table.OpDelete
	}
	return table.OpOverwrite
}

// NextSequence returns the sequence number that the snapshot of the next Commit gets.
func (t *Table) NextSequence() int64 { return t.LastSequenceNumber() + 1 }

// Commit adds a snapshot to the branch main. The error is ErrConflict if that has moved since the table
// was loaded.
func (t *Table) Commit(ctx context.Context, c Change) error {
	// Another engine may have upgraded the table, and these manifests would lack the row lineage of format 3.
	if err := t.CheckWritable(); err != nil {
		return err
	}
	id, _ := strconv.ParseInt(clock.Real().Random(8)[1:], 16, 64) // 60 bits always fit
	parent := cmp.Or(c.Parent, t.CurrentSnapshot())
	s := &table.Snapshot{
		SnapshotID:     id + 1,
		SequenceNumber: t.NextSequence(),
		TimestampMs:    max(clock.Real().Now().UnixMilli(), t.LastUpdatedMillis()),
		ManifestList:   t.newManifestLocation("snap"),
		Summary:        summarize(c, parent),
		SchemaID:       new(t.CurrentSchema().ID),
	}
	if parent != nil {
		s.ParentSnapshotID = &parent.SnapshotID
	}
	if c.Uploads == nil {
		c.Uploads = new(Uploads)
	}
	manifests, err := t.writeManifests(ctx, c, parent, s.SnapshotID)
	if err != nil {
		return err
	}
	for i, m := range manifests {
		manifests[i] = withEmptyBounds(m)
	}
	var list bytes.Buffer
	err = iceberg.WriteManifestList(2, &list, s.SnapshotID, s.ParentSnapshotID, &s.SequenceNumber, 0, manifests)
	if err == nil {
		err = c.Uploads.Add(ctx, t.Storage, s.ManifestList, objstore.Pieces{list.Bytes()})
	}
	if err != nil {
		return fmt.Errorf("write a manifest list: %w", err)
	}
	if err := c.Uploads.flush(ctx, t.Storage); err != nil {
		return fmt.Errorf("write the files of a snapshot: %w", err)
	}
	ref := t.mainRef()
	updates := []table.Update{table.NewAddSnapshotUpdate(s), table.NewSetSnapshotRefUpdate(table.MainBranch,
		s.SnapshotID, table.BranchRef, valueOf(ref.MaxRefAgeMs), valueOf(ref.MaxSnapshotAgeMs),
		valueOf(ref.MinSnapshotsToKeep))}
	if c.Properties != nil {
		updates = append(updates, table.NewSetPropertiesUpdate(c.Properties))
	}
	return t.Update(ctx, nil, updates)
}

// withEmptyBounds keeps a partition bound that is the empty string. iceberg-go would write it as null, for
// which readers skip the whole manifest.
func withEmptyBounds(m iceberg.ManifestFile) iceberg.ManifestFile {
	fields, found := m.Partitions(), false
	for _, f := range fields {
		for _, bound := range []*[]byte{f.LowerBound, f.UpperBound} {
			if bound != nil && *bound == nil {
				*bound, found = []byte{}, true
			}
		}
	}
	if !found {
		return m
	}
	return iceberg.NewManifestFile(2, m.FilePath(), m.Length(), m.PartitionSpecID(), m.SnapshotID()).
		SequenceNum(m.SequenceNum(), m.MinSequenceNum()).Content(m.ManifestContent()).KeyMetadata(m.KeyMetadata()).
		AddedFiles(m.AddedDataFiles()).ExistingFiles(m.ExistingDataFiles()).DeletedFiles(m.DeletedDataFiles()).
		AddedRows(m.AddedRows()).ExistingRows(m.ExistingRows()).DeletedRows(m.DeletedRows()).Partitions(fields).Build()
}

var avroName = regexp.MustCompile(`^[A-Za-z_]\w*$`)

// withAvroNames replaces the names that a manifest cannot have. Readers match partition fields by ID.
func withAvroNames(spec *iceberg.PartitionSpec) iceberg.PartitionSpec {
	var fields []iceberg.PartitionField
	for _, f := range spec.Fields() {
		if !avroName.MatchString(f.Name) {
			f.Name = fmt.Sprint("_partition_", f.FieldID)
		}
		fields = append(fields, f)
	}
	return iceberg.NewPartitionSpecID(spec.ID(), fields...)
}

func valueOf[T any](p *T) (v T) {
	if p != nil {
		return *p
	}
	return v
}

// Update commits changes to the metadata, under the same condition as Commit and the given ones.
func (t *Table) Update(ctx context.Context, needs []table.Requirement, updates []table.Update) error {
	var head *int64
	if s := t.CurrentSnapshot(); s != nil {
		head = &s.SnapshotID
	}
	needs = append(needs, table.AssertTableUUID(t.TableUUID()), table.AssertRefSnapshotID(table.MainBranch, head))
	stored := t.Metadata
	if p := t.proposal; p != nil {
		stored, updates = p.stored, slices.Concat(p.updates, updates)
		needs = append(needs, table.AssertCurrentSchemaID(stored.CurrentSchema().ID),
			table.AssertLastAssignedFieldID(stored.LastColumnID()))
		if t.DefaultPartitionSpec() != stored.DefaultPartitionSpec() { // the new files refer to its ID
			needs = append(needs, table.AssertDefaultSpecID(stored.DefaultPartitionSpec()))
		}
	}
	next, err := t.pointer.commit(ctx, stored, needs, updates)
	if err == nil {
		t.Metadata, t.proposal = next, nil
	}
	return err
}

// proposal is a change of the schema or the partitioning that waits for a commit.
type proposal struct {
	stored  table.Metadata // the version without it
	updates []table.Update
}

// Propose makes a schema the current one of this handle, until the next Load. The next commit stores it. It
// may be called once for each Load.
func (t *Table) Propose(fields []iceberg.NestedField, identifiers []int) error {
	id := 0
	for _, s := range t.Schemas() {
		id = max(id, s.ID+1)
	}
	next := iceberg.NewSchemaWithIdentifiers(id, identifiers, fields...)
	if next.Equals(t.CurrentSchema()) {
		return nil
	}
	return t.propose(table.NewAddSchemaUpdate(next), table.NewSetCurrentSchemaUpdate(-1))
}

// ProposeSpec is like Propose for the partitioning of new files. It assigns the IDs of the partition fields.
func (t *Table) ProposeSpec(wanted *iceberg.PartitionSpec) error {
	specID, lastFieldID := 0, max(valueOf(t.LastPartitionSpecID()), iceberg.PartitionDataIDStart-1)
	known := map[string]iceberg.PartitionField{} // the same transform of the same column must keep its ID
	keyOf := func(f iceberg.PartitionField) string { return fmt.Sprint(f.SourceID(), " ", f.Transform) }
	for _, spec := range t.PartitionSpecs() {
		specID = max(specID, spec.ID()+1)
		for _, f := range spec.Fields() {
			known[keyOf(f)], lastFieldID = f, max(lastFieldID, f.FieldID)
		}
	}
	var fields []iceberg.PartitionField
	for _, f := range wanted.Fields() {
		if earlier, ok := known[keyOf(f)]; ok {
			f.FieldID = earlier.FieldID
		} else {
			lastFieldID++
			f.FieldID = lastFieldID
		}
		fields = append(fields, f)
	}
	next := iceberg.NewPartitionSpecID(specID, fields...)
	return t.propose(table.NewAddPartitionSpecUpdate(&next, false), table.NewSetDefaultSpecUpdate(-1))
}

func (t *Table) propose(updates ...table.Update) error {
	proposed, err := table.UpdateTableMetadata(t.Metadata, updates, "")
	if err != nil {
		return err
	}
	if t.proposal == nil {
		t.proposal = &proposal{stored: t.Metadata}
	}
	t.Metadata, t.proposal.updates = proposed, append(t.proposal.updates, updates...)
	return nil
}

// CommitProposal stores the schema from Propose without a snapshot.
func (t *Table) CommitProposal(ctx context.Context) error {
	if t.proposal == nil {
		return nil
	}
	return t.Update(ctx, nil, nil)
}

func (t *Table) newManifestLocation(kind string) string {
	return fmt.Sprintf("%s/%s%s-%s.avro", t.metadataFolder(), filePrefix, kind, t.newFileID())
}

// Small manifests are merged once there are enough of them.
const (
	smallManifestFiles = 1000
	mergedManifests    = 16
)

// manifestKind is what all files of a manifest have in common.
type manifestKind struct {
	content iceberg.ManifestContent
	spec    int32
}

// writeManifests returns the manifests of a new snapshot. For each kind, one new manifest has the added
// files, and replaces the manifests that lose a file or are merged.
func (t *Table) writeManifests(ctx context.Context, c Change, parent *table.Snapshot, snapshot int64) (
	[]iceberg.ManifestFile, error) {
	old, err := t.manifestsOf(ctx, parent)
	if err != nil {
		return nil, err
	}
	removed, affected, small := map[string]bool{}, map[string]bool{}, map[manifestKind]int{}
	for _, f := range c.Removed {
		removed[f.FilePath()], affected[f.manifest] = true, true
	}
	for _, m := range old {
		if liveFiles(m) < smallManifestFiles {
			small[manifestKind{m.ManifestContent(), m.PartitionSpecID()}]++
		}
	}
	var kept, replaced []iceberg.ManifestFile
	for _, m := range old {
		kind := manifestKind{m.ManifestContent(), m.PartitionSpecID()}
		if affected[m.FilePath()] || (liveFiles(m) < smallManifestFiles && small[kind] >= mergedManifests) {
			replaced = append(replaced, m)
		} else if m.HasAddedFiles() || m.HasExistingFiles() {
			kept = append(kept, m)
		}
	}
	files, err := t.filesIn(ctx, replaced)
	if err != nil {
		return nil, err
	}
	for _, f := range c.Added {
		files = append(files, File{DataFile: f})
	}
	byKind := map[manifestKind][]File{}
	for _, f := range files {
		kind := manifestKind{iceberg.ManifestContentData, f.SpecID()}
		if !f.IsData() {
			kind.content = iceberg.ManifestContentDeletes
		}
		byKind[kind] = append(byKind[kind], f)
	}
	var written []*iceberg.ManifestFile
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(manifestWriters)
	for kind, files := range byKind {
		for part := range slices.Chunk(files, 4*smallManifestFiles) {
			m := new(iceberg.ManifestFile)
			written = append(written, m)
			all.Go(func() (err error) {
				*m, err = t.writeManifest(ctx, kind, snapshot, part, removed, c.Uploads)
				return err
			})
		}
	}
	if err := all.Wait(); err != nil {
		return nil, fmt.Errorf("write a manifest: %w", err)
	}
	manifests := make([]iceberg.ManifestFile, len(written))
	for i, m := range written {
		manifests[i] = *m
	}
	return append(manifests, kept...), nil
}

// manifestWriters is less than Concurrency, because each holds a whole manifest.
const manifestWriters = 4

func (t *Table) writeManifest(ctx context.Context, kind manifestKind, snapshot int64, files []File,
	removed map[string]bool, uploads *Uploads) (iceberg.ManifestFile, error) {
	var body bytes.Buffer
	w, err := iceberg.NewManifestWriter(2, &body, withAvroNames(t.PartitionSpecByID(int(kind.spec))),
		t.CurrentSchema(), snapshot, iceberg.WithManifestWriterContent(kind.content))
	for i := 0; i < len(files) && err == nil; i++ {
		switch f := files[i]; {
		case f.entry == nil:
			err = w.Add(iceberg.NewManifestEntry(iceberg.EntryStatusADDED, &snapshot, nil, nil, f.DataFile))
		case removed[f.FilePath()]:
			err = w.Delete(f.entry)
		default:
			err = w.Existing(f.entry)
		}
	}
	if err == nil {
		err = w.Close()
	}
	location := t.newManifestLocation("manifest")
	if err == nil {
		err = uploads.Add(ctx, t.Storage, location, objstore.Pieces{body.Bytes()})
	}
	if err != nil {
		return nil, err
	}
	return w.ToManifestFile(location, int64(body.Len()))
}

// counters lists the names of the counts in a summary: added, removed and total.
var counters = [][3]string{
	{"added-data-files", "deleted-data-files", "total-data-files"},
	{"added-records", "deleted-records", "total-records"},
	{"added-delete-files", "removed-delete-files", "total-delete-files"},
	{"added-position-deletes", "removed-position-deletes", "total-position-deletes"},
	{"added-equality-deletes", "removed-equality-deletes", "total-equality-deletes"},
	{"added-files-size", "removed-files-size", "total-files-size"},
}

// summarize counts the changes. Engines use the totals as statistics, so unknown ones are omitted.
func summarize(c Change, parent *table.Snapshot) *table.Summary {
	var counts [2][6]int64 // in the order of counters
	count := func(to *[6]int64, f iceberg.DataFile) {
		files, rows := 2, 2+int(f.ContentType())
		if f.ContentType() == iceberg.EntryContentData {
			files, rows = 0, 1
		}
		to[files]++
		to[rows] += f.Count()
		to[5] += f.FileSizeBytes()
	}
	for _, f := range c.Added {
		count(&counts[0], f)
	}
	for _, f := range c.Removed {
		count(&counts[1], f)
	}
	properties := iceberg.Properties{"engine-name": engineName}
	maps.Copy(properties, c.Summary)
	for i, names := range counters {
		for side, n := range [2]int64{counts[0][i], counts[1][i]} {
			if n > 0 {
				properties[names[side]] = strconv.FormatInt(n, 10)
			}
		}
		if total, err := strconv.ParseInt(Summary(parent).Properties[names[2]], 10, 64); err == nil || parent == nil {
			properties[names[2]] = strconv.FormatInt(total+counts[0][i]-counts[1][i], 10)
		}
	}
	return &table.Summary{Operation: c.operation(), Properties: properties}
}
