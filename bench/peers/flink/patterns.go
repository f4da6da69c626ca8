package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// isPattern reports whether a job uses MATCH_RECOGNIZE. Both systems then run the text in queries.sql.
func isPattern(name string) bool { return strings.HasPrefix(name, "pattern") }

const patternScript = `
CREATE TABLE bid (WATERMARK FOR "dateTime" AS "dateTime" - INTERVAL '4 seconds')
  WITH (connector = 'file', url = '%s/bid.parquet', event_time.ordered = true);
CREATE TABLE matches WITH (connector = 'file', url = '%s/out', format = 'parquet');
INSERT INTO matches %s`

// writeScript writes the job file of a pattern to the folder of a run, and returns its path.
func writeScript(j job, work string) (string, error) {
	all, err := os.ReadFile("bench/peers/flink/queries.sql")
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(work, 0o777); err != nil {
		return "", err
	}
	query := regexp.MustCompile(`(?ms)^-- ` + j.name + `$.*?;$`).Find(all)
	path := filepath.Join(work, "pattern.sql")
	return path, os.WriteFile(path, fmt.Appendf(nil, patternScript, j.input.path, work, query), 0o644)
}
