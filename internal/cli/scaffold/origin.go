package scaffold

import "regexp"

// DefaultCheckout is where a project expects a clone, relative to its folder, if it needs one and
// none was found.
const DefaultCheckout = "../sabot"

// Origin says where a project gets Sabot's Go module, image and package for Lambda. Only a release
// has published them, so the project of any other build needs a clone.
type Origin struct {
	Checkout string // a clone, which takes precedence over a release; may be empty
	Version  string // of this program, as Go records it
}

// LacksCheckout reports whether the project needs a clone, and none is known.
func (o Origin) LacksCheckout() bool { return o.Checkout == "" && o.release() == "" }

// release returns the number of the program's release, such as 1.2.3-rc.1, or "" for any other build.
// Go gives those a pseudo-version, the suffix +dirty, or no version at all.
func (o Origin) release() string {
	tag := regexp.MustCompile(`^v(\d[\w.-]*)$`).FindStringSubmatch(o.Version)
	if tag == nil || regexp.MustCompile(`\d{14}-[0-9a-f]{12}$`).MatchString(o.Version) {
		return ""
	}
	return tag[1]
}
