package wheel

import (
	"fmt"
	"regexp"
	"strings"
)

// goVersion matches the version of a Go module: a release, perhaps a prerelease of it, the time and commit of a
// pseudo-version, and the mark of a checkout with changes.
var goVersion = regexp.MustCompile(`^v(\d+\.\d+\.\d+)(?:-(alpha|beta|rc)\.?(\d+))?` +
	`(?:(?:-|[-.]0\.)(\d{14})-([0-9a-f]{12}))?(\+dirty)?$`)

// pythonVersion converts the version of a Go module to the form of PEP 440, and preserves its order.
func pythonVersion(version string) (string, error) {
	if version == "" { // the program was built outside a Git repository
		return "0.0.0.dev0", nil
	}
	m := goVersion.FindStringSubmatch(version)
	if m == nil {
		return "", fmt.Errorf("version %s has no equivalent in Python: use a tag such as v1.2.3-rc.1", version)
	}
	converted, stage, number, committed, commit, dirty := m[1], m[2], m[3], m[4], m[5], m[6]
	converted += map[string]string{"alpha": "a", "beta": "b", "rc": "rc"}[stage] + number
	var local []string
	if committed != "" {
		if stage != "" { // the commit follows the prerelease, whereas it precedes a release
			converted += ".post0"
		}
		converted += ".dev" + committed
		local = append(local, "g"+commit) // a hash that has only digits would be read as a number
	}
	if dirty != "" {
		local = append(local, "dirty")
	}
	if local != nil {
		converted += "+" + strings.Join(local, ".")
	}
	return converted, nil
}
