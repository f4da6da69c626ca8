package calendar

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	_ "embed"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
)

//go:generate sh -c "gzip -9n < $GOROOT/lib/time/zoneinfo.zip > zoneinfo.zip.gz"
//go:embed zoneinfo.zip.gz
var compressedDatabase string

var archive = sync.OnceValue(func() *zip.Reader {
	data := embedded(io.ReadAll(embedded(gzip.NewReader(strings.NewReader(compressedDatabase)))))
	return embedded(zip.NewReader(bytes.NewReader(data), int64(len(data))))
})

func location(name string) *time.Location {
	return embedded(time.LoadLocationFromTZData(name, embedded(fs.ReadFile(archive(), name))))
}

// Locations returns all IANA zones of the embedded database. Each call parses them anew.
func Locations() (all []*time.Location) {
	for _, f := range archive().File {
		all = append(all, location(f.Name))
	}
	return all
}

// database returns a loader for each zone by its name in lower case, and the proper names.
var database = sync.OnceValues(func() (loaders map[string]func() *Zone, names []string) {
	loaders = map[string]func() *Zone{}
	for _, f := range archive().File {
		names = append(names, f.Name)
		loaders[strings.ToLower(f.Name)] = sync.OnceValue(func() *Zone {
			z := tabulate(location(f.Name))
			z.checksum = f.CRC32
			return z
		})
	}
	return loaders, names
})

func embedded[T any](v T, err error) T {
	if err != nil { // unreachable: a test loads every zone
		panic(fmt.Sprintf("read the embedded zone database: %v", err))
	}
	return v
}

// LoadZone returns the zone with an IANA name, such as America/New_York, ignoring case. As in the
// variable TZ, the name may begin with a colon.
func LoadZone(name string) (*Zone, error) {
	loaders, names := database()
	if load := loaders[strings.ToLower(strings.TrimPrefix(name, ":"))]; load != nil {
		return load(), nil
	}
	return nil, fmt.Errorf("unknown time zone %.60q%s; zones have IANA names, such as America/New_York",
		name, base.DidYouMean(name[:min(len(name), 60)], names))
}
