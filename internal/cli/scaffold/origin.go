package scaffold

import (
	"regexp"
	"strings"
)

// Origin says where a project gets Sabot's code, Terraform modules and packages.
type Origin struct {
	Checkout string // a clone, which takes precedence; empty for the published repository
	Version  string // of this program, as Go records it
}

// pin returns the Git reference of the program's version. If that version is a release, which comes
// with packages and an image, pin also returns its number.
func (o Origin) pin() (ref, release string) {
	version := strings.TrimSuffix(o.Version, "+dirty")
	if pseudo := regexp.MustCompile(`\d{14}-([0-9a-f]{12})$`).FindStringSubmatch(version); pseudo != nil {
		return pseudo[1], ""
	}
	if number, isTag := strings.CutPrefix(version, "v"); isTag {
		return version, number
	}
	return "main", "" // The build has recorded no version.
}
