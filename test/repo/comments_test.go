package repo

import (
	"go/ast"
	"go/token"
	"path"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

var (
	// goName matches a word that looks like an identifier, with its qualifiers: laneRanges,
	// Collector.Dead, batch.New.
	goName = regexp.MustCompile(`\b(?:\w+\.)*(?:\w*[a-z]\w*[A-Z]\w*|\w+\.[A-Z]\w*)\b`)
	// data matches the parts of a comment that are code, data, addresses or files.
	data = regexp.MustCompile("(?m)^//\t.*|\"[^\"]*\"|`[^`]*`|'[^']*'|\\S*/\\S*|\\S+\\.(?:go|md|proto|json|yaml)\\b|%[a-zA-Z]+|[0-9]+[KMGT]iB")
)

// proper lists names that comments use without meaning Go code.
var proper = strings.Fields(`
	ChangelogNormalize CloudWatch DescribeConfigs DuckDB ETag ETags EventBridge FoundationDB GiB GiST GitHub
	gRPC HyperLogLog JavaScript KeyedProcessFunction KiB LevelDB LeVeque LocalStack LogAppendTime
	macOS MapReduce McSherry MiB MillWheel MinIO mTLS NaN NaNs OpenAPI OpenTelemetry OpenTofu PgBouncer MySQL PostgreSQL
	DBLog InnoDB MariaDB
	BigQuery CloudTrail FlatBuffers RisingWave RocksDB SinkUpsertMaterializer TopN vCPU VersityGW`)

// declared holds the identifiers of the repository.
type declared struct {
	fset     *token.FileSet
	files    []*ast.File                // excludes generated files
	words    map[string]bool            // all identifiers, including locals
	packages map[string]map[string]bool // by package: its declarations
	members  map[string]map[string]bool // fields and methods, by unqualified type name
	foreign  map[string]bool            // imported packages of others
}

// Comments name identifiers and flags, which must exist: a comment that still names a removed
// function sends its reader on a search.
func TestCommentsNameWhatExists(t *testing.T) {
	enterRepository(t)
	have := survey(t)
	if len(have.files) < 100 {
		t.Fatalf("only %d files were found", len(have.files))
	}
	for _, f := range have.files {
		for _, group := range f.Comments {
			for _, c := range group.List {
				text := data.ReplaceAllString(c.Text, " ")
				for _, name := range goName.FindAllString(text, -1) {
					if !have.has(name) && !have.has(strings.TrimSuffix(name, "s")) {
						t.Errorf("%s: the comment names %s, which does not exist", have.fset.Position(c.Pos()), name)
					}
				}
				for _, m := range flagName.FindAllStringSubmatch(text, -1) {
					if !have.flags[m[1]] {
						t.Errorf("%s: the comment names the flag --%s, which does not exist", have.fset.Position(c.Pos()), m[1])
					}
				}
			}
		}
	}
}

func newDeclared() declared {
	d := declared{
		fset:     token.NewFileSet(),
		words:    map[string]bool{},
		packages: map[string]map[string]bool{},
		members:  map[string]map[string]bool{},
		foreign:  map[string]bool{"encoding": true, "azidentity": true},
	}
	for _, w := range proper {
		d.words[w] = true
	}
	return d
}

// has reports whether a name exists: with a package or type in front, in this package or type.
func (d declared) has(name string) bool {
	parts := strings.Split(name, ".")
	if d.foreign[parts[0]] {
		return true
	}
	for i, p := range parts {
		found := d.words[p]
		if i > 0 {
			decls, members := d.packages[parts[i-1]], d.members[parts[i-1]]
			found = decls[p] || members[p] || (decls == nil && members == nil && found)
		}
		if !found {
			return false
		}
	}
	return true
}

// add records the identifiers of a file.
func (d declared) add(f *ast.File) {
	decls := set(d.packages, f.Name.Name)
	for _, s := range f.Imports {
		imported, err := strconv.Unquote(s.Path.Value)
		if err == nil && !strings.HasPrefix(imported, module) {
			d.foreign[path.Base(imported)] = true
			if s.Name != nil {
				d.foreign[s.Name.Name] = true
			}
		}
	}
	for _, decl := range f.Decls {
		switch decl := decl.(type) {
		case *ast.FuncDecl:
			if decl.Recv == nil {
				decls[decl.Name.Name] = true
				continue
			}
			set(d.members, receiver(decl.Recv.List[0].Type))[decl.Name.Name] = true
		case *ast.GenDecl:
			for _, s := range decl.Specs {
				switch s := s.(type) {
				case *ast.TypeSpec:
					decls[s.Name.Name] = true
					d.addMembers(set(d.members, s.Name.Name), s.Type)
				case *ast.ValueSpec:
					for _, n := range s.Names {
						decls[n.Name] = true
					}
				}
			}
		}
	}
	ast.Inspect(f, func(n ast.Node) bool {
		if id, ok := n.(*ast.Ident); ok {
			d.words[id.Name] = true
		}
		return true
	})
}

// addMembers adds the fields of a struct, or the methods of an interface, excluding promoted
// members.
func (d declared) addMembers(to map[string]bool, t ast.Expr) {
	var fields *ast.FieldList
	switch t := t.(type) {
	case *ast.StructType:
		fields = t.Fields
	case *ast.InterfaceType:
		fields = t.Methods
	default:
		return
	}
	for _, f := range fields.List {
		for _, n := range f.Names {
			to[n.Name] = true
		}
		if len(f.Names) == 0 {
			to[receiver(f.Type)] = true
		}
	}
}

// receiver returns the name of a type without its package, pointer and parameters.
func receiver(t ast.Expr) string {
	switch t := t.(type) {
	case *ast.StarExpr:
		return receiver(t.X)
	case *ast.IndexExpr:
		return receiver(t.X)
	case *ast.IndexListExpr:
		return receiver(t.X)
	case *ast.SelectorExpr:
		return t.Sel.Name
	case *ast.Ident:
		return t.Name
	}
	return ""
}

func set(of map[string]map[string]bool, name string) map[string]bool {
	if of[name] == nil {
		of[name] = map[string]bool{}
	}
	return of[name]
}
