package file

import (
	"path/filepath"
	"strings"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// ownFiles recognizes the files that a job has written itself. A listing skips them, or a job whose results
// are below its input folder would feed on them.
type ownFiles struct {
	job, run string
	outputs  []string // the folders of its sinks, as bucketurl.Canonical names them
	state    string   // likewise for its folder in its bucket; may be empty
}

func ownFilesOf(env connectors.Env) (own ownFiles) {
	own.job, own.run = env.Job, env.Run
	for _, place := range env.Outputs {
		own.outputs = append(own.outputs, bucketurl.Canonical(place)+"/")
	}
	if env.Bucket != "" {
		own.state = bucketurl.Canonical(env.Bucket) + "/" + env.Job + "/"
	}
	return own
}

// has reports whether a listed path or URL belongs to the job. The files of others in the folder of a sink do not.
func (own ownFiles) has(path string) bool {
	// Resolving each path of a listing would be slow, and few of them contain the job's name.
	if own.job == "" || !strings.Contains(path, own.job) {
		return false
	}
	name := outputName.FindStringSubmatch(filepath.Base(path))
	isOutput := name != nil && name[1] == own.job
	if isOutput && name[2] == own.run { // Its sink may have moved since.
		return true
	}
	if !isOutput && !strings.Contains("/"+path, "/"+own.job+"/") {
		return false
	}
	if !remote(path) {
		path = bucketurl.Canonical(filepath.Dir(path)) + "/"
	}
	for _, folder := range own.outputs {
		if isOutput && strings.HasPrefix(path, folder) {
			return true
		}
	}
	return own.state != "" && strings.HasPrefix(path, own.state)
}
