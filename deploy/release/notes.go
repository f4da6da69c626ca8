package release

import (
	"fmt"
	"strings"
)

// notes returns a version's section of CHANGELOG.md. Prereleases fall back to "Unreleased".
func notes(changelog, version string) ([]byte, error) {
	for _, heading := range []string{"\n## " + version, "\n## Unreleased"} {
		if heading == "\n## Unreleased" && !strings.Contains(version, "-") {
			break
		}
		_, section, found := strings.Cut(changelog, heading)
		if !found || (section[0] != '\n' && section[0] != ' ') {
			continue
		}
		_, section, _ = strings.Cut(section, "\n") // the rest of the heading: a date
		section, _, _ = strings.Cut(section, "\n## ")
		return []byte(strings.TrimSpace(section) + "\n"), nil
	}
	return nil, fmt.Errorf("CHANGELOG.md has no section %q: add one before the release", "## "+version)
}
