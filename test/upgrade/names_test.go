package upgrade

import (
	"fmt"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"

	"github.com/sabot-stream/sabot/internal/testutil/released"
	"github.com/sabot-stream/sabot/internal/testutil/testcache"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// references describes the pages that list names. Other tests keep these pages equal to the code.
var references = []struct {
	page string
	// name matches a name in its first group that is not empty.
	name *regexp.Regexp
	// byHeading is set if a name belongs to the heading above it, as a flag belongs to its command.
	byHeading bool
}{
	{"cli.md", regexp.MustCompile("(?m)^(?:### )(sabot .+)|(?:^\\| |[:,] )`(?:-\\w, )?(--[a-z-]+)"), true},
	{"cli.md", regexp.MustCompile(`\b(SABOT_\w+)`), false},
	{"connectors.md", regexp.MustCompile("(?m)^\\| `([\\w.]+)`"), true},
	{"functions.md", regexp.MustCompile("`(\\w+)`"), false},
	{"monitoring.md", regexp.MustCompile("`(sabot_\\w+)"), false},
}

// Every command, flag, variable, option, SQL function and metric of the last release still exists. Flags and
// options have kept their defaults and their choices.
func TestReleasedNamesExist(t *testing.T) {
	release, current := namesInReferences(t, released.Root(t)), namesInReferences(t, tier.Root())
	for _, name := range slices.Sorted(maps.Keys(release)) {
		if !current[name] {
			released.Report(t, name, "the reference no longer has this name, choice or default")
		}
	}
}

func namesInReferences(t *testing.T, root string) map[string]bool {
	t.Helper()
	names := map[string]bool{}
	for _, r := range references {
		text, err := os.ReadFile(path.Join(root, "docs/reference", r.page))
		must(t, err)
		before, prefix := len(names), r.page+"#"
		for line := range strings.Lines(string(text)) {
			if r.byHeading && strings.HasPrefix(line, "#") {
				prefix = r.page + "#" + strings.Trim(line, "# \n") + ":"
			}
			for _, match := range r.name.FindAllStringSubmatch(line, -1) {
				name := strings.ReplaceAll(prefix+strings.Join(match[1:], ""), " ", "-")
				names[name] = true
				if r.byHeading && strings.HasPrefix(line, "|") {
					for _, value := range valuesIn(line) {
						names[name+value] = true
					}
				}
			}
		}
		if found := len(names) - before; found < 20 {
			t.Fatalf("%s matches only %d names in %s", r.name, found, r.page)
		}
	}
	return names
}

var (
	choicesCell = regexp.MustCompile("^\\| `[\\w.]+` \\| (`[^|]+)\\|")
	quotedWord  = regexp.MustCompile("`([^`]+)`")
	// defaultValue matches the first word of a default, in each of the ways that the pages state one.
	defaultValue = regexp.MustCompile("([^ ]+) \\((?:the )?default\\)|=\"([^\" ]+)\"`|" +
		"(?:\\(default:?|[Dd]efaults to) ([^ ,;)]*[^ ,;).])")
)

// valuesIn returns the choices and the default in the row of a flag or an option, each as a suffix for its name.
func valuesIn(row string) (suffixes []string) {
	if cell := choicesCell.FindStringSubmatch(row); cell != nil {
		for _, choice := range quotedWord.FindAllStringSubmatch(cell[1], -1) {
			suffixes = append(suffixes, "="+choice[1])
		}
	}
	if value := defaultValue.FindStringSubmatch(row); value != nil {
		suffixes = append(suffixes, ":default="+strings.Trim(strings.Join(value[1:], ""), "`\""))
	}
	return suffixes
}

func TestValuesIn(t *testing.T) {
	for row, want := range map[string]string{
		"| `on_loss` | `stop` (default), `skip` | What to do. |":        "=stop =skip :default=stop",
		"| `idle` | string | Defaults to 1m. Use `never` to wait. |":    ":default=1m",
		"| `start` | string | It defaults to `earliest`. |":             ":default=earliest",
		"| `--lease=DURATION`<br>`SABOT_LEASE` | Lease (default 5s). |": ":default=5s",
		"| `--log-format=\"text\"` | Format: text or json. |":           ":default=text",
		"| `start` | string | Where: earliest (the default), latest. |": ":default=earliest",
		"| `--fresh` | Start over. |":                                   "",
	} {
		if got := strings.Join(valuesIn(row), " "); got != want {
			t.Errorf("%s: got %q, want %q", row, got, want)
		}
	}
}

// Every Go name that the documentation of the last release shows still exists, and has the same type.
func TestReleasedGoNamesExist(t *testing.T) {
	t.Parallel()
	root := released.Root(t)
	code := codeInDocs(t, root)
	isShown := map[string]bool{}
	for _, word := range regexp.MustCompile(`\w+`).FindAllString(code, -1) {
		isShown[word] = true
	}
	folders := documentedPackages(t, root, code)
	testcache.Sources(t, ".", "./...")
	release, current := exportedNames(t, root, folders), exportedNames(t, tier.Root(), folders)
	checked := 0
	for _, name := range slices.Sorted(maps.Keys(release)) {
		was := release[name]
		if !isShown[was.Name()] {
			continue
		}
		checked++
		switch is := current[name]; {
		case is == nil:
			released.Report(t, path.Base(name), name+" no longer exists")
		case !isCompatible(was, is):
			change := fmt.Sprintf("%s was %s, and is %s", name, typeText(was.Type()), typeText(is.Type()))
			released.Report(t, path.Base(name), change)
		}
	}
	if checked < 100 {
		t.Errorf("found only %d documented names", checked)
	}
}

var codeInMarkdown = regexp.MustCompile("(?s)```go.*?```|```.*?```|`[^`]+`")

// codeInDocs returns the Go blocks and the inline code of the pages for users.
func codeInDocs(t *testing.T, root string) string {
	t.Helper()
	pages, err := fs.Glob(os.DirFS(root), "docs/*/*.md")
	must(t, err)
	var all strings.Builder
	for _, page := range append(pages, "README.md") {
		if strings.HasPrefix(page, "docs/internals/") {
			continue
		}
		text, err := os.ReadFile(path.Join(root, page))
		must(t, err)
		for _, code := range codeInMarkdown.FindAllString(string(text), -1) {
			if strings.HasPrefix(code, "```go") || !strings.HasPrefix(code, "```") {
				fmt.Fprintln(&all, code)
			}
		}
	}
	return all.String()
}

// documentedPackages returns the public packages whose name qualifies an identifier in the code.
func documentedPackages(t *testing.T, root, code string) (paths []string) {
	t.Helper()
	all, err := packages.Load(&packages.Config{Mode: packages.NeedName, Dir: root}, "./...")
	must(t, err)
	private := regexp.MustCompile(`/(internal|test|bench|examples)(/|$)`)
	for _, p := range all {
		isNamed := regexp.MustCompile(`\b` + p.Name + `\.[A-Z]`).MatchString(code)
		// The documentation says that the options of any connector are the fields of its Source and Sink.
		isConnector := path.Dir(p.PkgPath) == module+"/connectors"
		if (isNamed || isConnector) && p.Name != "main" && !private.MatchString(p.PkgPath) {
			paths = append(paths, p.PkgPath)
		}
	}
	return paths
}

// exportedNames returns the exported declarations of some packages, with their fields and methods. A
// package that does not exist has none.
func exportedNames(t *testing.T, root string, paths []string) map[string]types.Object {
	t.Helper()
	loaded, err := packages.Load(&packages.Config{Mode: packages.NeedName | packages.NeedTypes, Dir: root}, paths...)
	must(t, err)
	names := map[string]types.Object{}
	for _, p := range loaded {
		for _, name := range p.Types.Scope().Names() {
			declared := p.Types.Scope().Lookup(name)
			if !declared.Exported() {
				continue
			}
			name = p.PkgPath + "." + name
			names[name] = declared
			for _, member := range membersOf(declared) {
				if member.Exported() {
					names[name+"."+member.Name()] = member
				}
			}
		}
	}
	return names
}

// membersOf returns the fields and methods of a type, and nothing for any other declaration.
func membersOf(declared types.Object) (members []types.Object) {
	if _, ok := declared.(*types.TypeName); !ok {
		return nil
	}
	receiver := declared.Type()
	if !types.IsInterface(receiver) {
		receiver = types.NewPointer(receiver)
	}
	for method := range types.NewMethodSet(receiver).Methods() {
		members = append(members, method.Obj())
	}
	if s, ok := declared.Type().Underlying().(*types.Struct); ok {
		for field := range s.Fields() {
			members = append(members, field)
		}
	}
	return members
}

// isCompatible reports whether code that uses a declaration compiles with its successor. A function may
// gain a variadic parameter.
func isCompatible(was, is types.Object) bool {
	if _, ok := was.(*types.TypeName); ok {
		_, ok = is.(*types.TypeName)
		return ok // The members are compared one by one.
	}
	old, wasFunction := was.Type().(*types.Signature)
	next, isFunction := is.Type().(*types.Signature)
	if !wasFunction || !isFunction {
		return typeText(was.Type()) == typeText(is.Type())
	}
	params := tupleText(next.Params())
	if next.Variadic() && !old.Variadic() {
		params = params[:len(params)-1]
	}
	keepsVariadic := next.Variadic() || !old.Variadic()
	return keepsVariadic && slices.Equal(tupleText(old.Params()), params) &&
		slices.Equal(tupleText(old.Results()), tupleText(next.Results()))
}

func tupleText(tuple *types.Tuple) (texts []string) {
	for v := range tuple.Variables() {
		texts = append(texts, typeText(v.Type()))
	}
	return texts
}

func typeText(t types.Type) string { return types.TypeString(t, (*types.Package).Name) }
