// Package ownership tracks the objects that belong to a job in one bucket, which is called an instance
// of the job.
//
// An instance has an id, from which connectors derive the names of their resources. The id is a
// hash of the job's name and of the bucket's location, so that the check command and a first start
// that fails can print these names before anything is stored. The first commit records the id, and
// from then on it is independent of how the bucket is addressed.
//
// The manifest lists each resource before a worker can create it, so the job never loses track of
// one. A resource leaves the list only after it has been removed, or when the user says so. If the
// address of its server changes, the former server may keep it, so it then stays on the list as
// unused.
//
// The package changes no manifest in the bucket. Packages startup and teardown commit its results.
package ownership
