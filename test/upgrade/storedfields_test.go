package upgrade

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
	"golang.org/x/tools/go/types/typeutil"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	controlpb "github.com/sabot-stream/sabot/internal/control/pb"
	"github.com/sabot-stream/sabot/internal/testutil/testcache"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

const module = "github.com/sabot-stream/sabot"

// notStored lists the files and folders whose JSON and gobs never reach a bucket, or the records that a
// job keeps in another system. All others count as stored, so that no new kind of object is overlooked.
var notStored = []string{
	// Tests and tools.
	"bench", "deploy", "examples", "internal/testutil", "localstack", "terraform", "test",

	// What commands, the page and the endpoints show.
	"checkpoint/build.go", "checkpoint/fsck.go", "checkpoint/inspect.go", "checkpoint/resultstates.go",
	"checkpoint/verify.go", "cmd", "internal/cli", "internal/control/status", "internal/control/telemetry",
	"internal/edit/items.go", "internal/node/autoscale", "internal/sql/session/explain.go", "internal/web",
	"run/plan.go",

	// Messages between processes of the same version.
	"connectors/python/child.go", "internal/control/fresh", "internal/node/fanout",
	"internal/operators/python/handler.go", "internal/operators/python/interpreter.go",
	"internal/operators/python/modules.go", "run/invocation.go",

	// The requests, answers and messages of other systems.
	"connectors/http/firehose.go", "connectors/iceberg/glue", "connectors/kafka/mskiam.go", "formats/debezium",
	"formats/registry", "internal/base/awsauth", "lambda",

	// Temporary files.
	"internal/control/verify/rowdiff.go", "internal/operators/changelog/keychangesfile.go",
}

// protobufSchema returns a line for each field and enum value of the stored messages. Apart from the
// manifest, a message counts as stored unless the protocol between the processes of a job uses it.
func protobufSchema() []string {
	sent := map[protoreflect.MessageDescriptor]bool{}
	addMessages(sent, (&pb.FromWorker{}).ProtoReflect().Descriptor())
	addMessages(sent, (&pb.ToWorker{}).ProtoReflect().Descriptor())
	protocol := controlpb.File_internal_control_pb_control_proto.Messages()
	for i := range protocol.Len() {
		addMessages(sent, protocol.Get(i))
	}
	stored := map[protoreflect.MessageDescriptor]bool{}
	addMessages(stored, (&pb.Manifest{}).ProtoReflect().Descriptor())
	all := pb.File_checkpoint_pb_checkpoint_proto.Messages()
	for i := range all.Len() {
		if !sent[all.Get(i)] {
			addMessages(stored, all.Get(i))
		}
	}

	lines := map[string]bool{}
	short := func(d protoreflect.Descriptor) string {
		return strings.TrimPrefix(string(d.FullName()), string(d.ParentFile().Package())+".")
	}
	for message := range stored {
		for i := range message.Fields().Len() {
			field := message.Fields().Get(i)
			kind := field.Kind().String()
			if field.Message() != nil {
				kind = short(field.Message())
			}
			if enum := field.Enum(); enum != nil {
				kind = short(enum)
				for j := range enum.Values().Len() {
					value := enum.Values().Get(j)
					lines[fmt.Sprintf("protobuf %s value %d %s", kind, value.Number(), value.Name())] = true
				}
			}
			if field.Cardinality() == protoreflect.Repeated {
				kind = "[]" + kind
			}
			lines[fmt.Sprintf("protobuf %s.%s = %d %s", short(message), field.Name(), field.Number(), kind)] = true
		}
	}
	return slices.Sorted(maps.Keys(lines))
}

// addMessages adds a message to a set, with all the messages that it may contain.
func addMessages(set map[protoreflect.MessageDescriptor]bool, message protoreflect.MessageDescriptor) {
	if message == nil || set[message] {
		return
	}
	set[message] = true
	for i := range message.Fields().Len() {
		addMessages(set, message.Fields().Get(i).Message())
	}
}

// goSchema returns a line for each field and constant of the Go types that are stored. Most of these
// types are not exported, so it finds them in the source: they have JSON tags, or are passed to package
// encoding/json or encoding/gob.
func goSchema(t *testing.T) []string {
	t.Helper()
	files := filesThatStore(t)
	folders := map[string]bool{}
	for _, name := range files {
		folders["./"+path.Dir(name)] = true
	}
	testcache.Sources(t, ".", "./...")
	mode := packages.NeedName | packages.NeedTypes | packages.NeedSyntax | packages.NeedTypesInfo
	loaded, err := packages.Load(&packages.Config{Mode: mode, Dir: tier.Root()}, slices.Collect(maps.Keys(folders))...)
	must(t, err)
	if packages.PrintErrors(loaded) > 0 {
		t.FailNow()
	}

	w := typeWalker{lines: map[string]bool{}, seen: map[*types.Named]bool{}}
	for _, p := range loaded {
		for _, file := range p.Syntax {
			name, err := filepath.Rel(tier.Root(), p.Fset.File(file.Pos()).Name())
			must(t, err)
			if slices.Contains(files, name) {
				w.addFile(p, file)
			}
		}
	}
	return slices.Sorted(maps.Keys(w.lines))
}

var usesCodec = regexp.MustCompile(`json:"|"encoding/(json|gob)`)

// filesThatStore returns the paths of the Go files that use JSON or gobs, apart from those in notStored.
func filesThatStore(t *testing.T) (files []string) {
	t.Helper()
	repository := os.DirFS(tier.Root())
	for _, name := range notStored {
		if _, err := fs.Stat(repository, name); err != nil {
			t.Errorf("notStored: %v", err)
		}
	}
	must(t, fs.WalkDir(repository, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		isHidden := name != "." && strings.HasPrefix(entry.Name(), ".")
		isOmitted := isHidden || entry.Name() == "testdata" || name == "bin" || slices.Contains(notStored, name)
		if entry.IsDir() && isOmitted {
			return fs.SkipDir
		}
		isGenerated := strings.HasSuffix(name, ".pb.go")
		if entry.IsDir() || isOmitted || isGenerated || path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		source, err := fs.ReadFile(repository, name)
		if usesCodec.Match(source) {
			files = append(files, name)
		}
		return err
	}))
	return files
}

// typeWalker describes Go types as encoding/json sees them.
type typeWalker struct {
	lines map[string]bool
	seen  map[*types.Named]bool
}

func (w typeWalker) addFile(p *packages.Package, file *ast.File) {
	ast.Inspect(file, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.TypeSpec:
			if declared := p.TypesInfo.TypeOf(node.Name); hasJSONTags(declared) {
				w.add(declared, p.Name)
			}
			return false
		case *ast.StructType:
			if anonymous := p.TypesInfo.TypeOf(node); hasJSONTags(anonymous) {
				w.add(anonymous, p.Name)
			}
			return false
		case *ast.CallExpr:
			if isCodec(typeutil.StaticCallee(p.TypesInfo, node)) {
				w.add(p.TypesInfo.TypeOf(node.Args[len(node.Args)-1]), p.Name)
			}
		}
		return true
	})
}

func hasJSONTags(t types.Type) bool {
	s, ok := t.Underlying().(*types.Struct)
	for i := 0; ok && i < s.NumFields(); i++ {
		if _, tagged := reflect.StructTag(s.Tag(i)).Lookup("json"); tagged {
			return true
		}
	}
	return false
}

// isCodec reports whether a function encodes or decodes its last argument.
func isCodec(f *types.Func) bool {
	if f == nil || f.Pkg() == nil {
		return false
	}
	return slices.Contains([]string{"encoding/json", "encoding/gob"}, f.Pkg().Path()) &&
		slices.Contains([]string{"Marshal", "Unmarshal", "Encode", "Decode"}, f.Name())
}

// add describes a type and the types in it, and returns its name. The fields of a struct without a
// name are described as those of its owner.
func (w typeWalker) add(t types.Type, owner string) string {
	switch t := types.Unalias(t).(type) {
	case *types.Pointer:
		return "*" + w.add(t.Elem(), owner)
	case *types.Slice:
		return "[]" + w.add(t.Elem(), owner)
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), w.add(t.Elem(), owner))
	case *types.Map:
		return fmt.Sprintf("map[%s]%s", w.add(t.Key(), owner), w.add(t.Elem(), owner))
	case *types.Struct:
		w.addFields(t, owner)
		return "object"
	case *types.Interface:
		return "any"
	case *types.Named:
		return w.addNamed(t)
	default:
		return t.String()
	}
}

func (w typeWalker) addNamed(t *types.Named) string {
	pkg := t.Obj().Pkg()
	if pkg == nil { // The type is error.
		return t.Obj().Name()
	}
	name := pkg.Name() + "." + t.Obj().Name()
	if w.seen[t] || !strings.HasPrefix(pkg.Path(), module) {
		return name
	}
	w.seen[t] = true
	if underlying := w.add(t.Underlying(), name); underlying != "object" {
		w.lines[fmt.Sprintf("go %s is %s", name, underlying)] = true
	}
	for _, method := range []string{"MarshalJSON", "MarshalText", "UnmarshalJSON", "UnmarshalText"} {
		if found, _, _ := types.LookupFieldOrMethod(t, true, pkg, method); found != nil {
			w.lines[fmt.Sprintf("go %s has %s", name, method)] = true
		}
	}
	for _, declared := range pkg.Scope().Names() {
		c, ok := pkg.Scope().Lookup(declared).(*types.Const)
		if !ok || !types.Identical(c.Type(), t) {
			continue
		}
		value := c.Val().ExactString()
		if c.Val().Kind() != constant.String { // Only the name gives a number its meaning.
			value += " " + c.Name()
		}
		w.lines[fmt.Sprintf("go %s value %s", name, value)] = true
	}
	return name
}

func (w typeWalker) addFields(s *types.Struct, owner string) {
	for i := range s.NumFields() {
		field, tag := s.Field(i), reflect.StructTag(s.Tag(i)).Get("json")
		if tag == "-" || (!field.Exported() && !field.Embedded()) {
			continue
		}
		name, options, _ := strings.Cut(tag, ",")
		if name == "" && field.Embedded() {
			w.lines[fmt.Sprintf("go %s embeds %s", owner, w.add(field.Type(), owner))] = true
			continue
		}
		if name == "" {
			name = field.Name()
		}
		line := fmt.Sprintf("go %s.%s %s", owner, name, w.add(field.Type(), owner+"."+name))
		if slices.Contains(strings.Split(options, ","), "string") {
			line += " in a string"
		}
		w.lines[line] = true
	}
}
