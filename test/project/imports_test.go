package project

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// A layer is a list of folders. A package may import those of its own folder and of lower layers.
type layer struct {
	folders     string
	independent bool // its folders do not import each other
}

// layers begins with the lowest. The longest folder that contains a package decides.
var layers = []layer{
	{folders: "internal"},
	{folders: "raftlog metastore blockcache ufs internal/wire", independent: true},
	{folders: "internal/client internal/manifest", independent: true},
	{folders: "fuse"},
	{folders: "roles"},
	{folders: ". kubernetes packaging test"},
}

// Which folders may use a library that is one folder's business.
var mayUse = map[string][]string{
	"google.golang.org/grpc":           {"internal/wire", "internal/pki", "internal/client", "roles", "test", "kubernetes/test/sanity"},
	"go.etcd.io/bbolt":                 {"metastore", "blockcache"},
	"go.etcd.io/raft":                  {"raftlog", "roles/master", "test"},
	"go.etcd.io/etcd":                  {"raftlog", "kubernetes/test/node"},
	"github.com/hanwen/go-fuse":        {"fuse", "test/baddisk", "test/fusetest"},
	"github.com/urfave/cli":            {"roles", "test"},
	"github.com/jedib0t/go-pretty":     {"roles"},
	"github.com/magiconair/properties": {"internal/conf"},
	"go.yaml.in/yaml":                  {"internal/manifest", "roles/up", "roles/shell"},
	"golang.org/x/net/html":            {"ufs/web"},
	"github.com/colinmarc/hdfs":        {"ufs/hdfs"},
	"github.com/jcmturner/gokrb5":      {"ufs/hdfs"},
	"github.com/minio/minio-go":        {"ufs", "roles/proxy", "test"},
	"github.com/aws":                   {"ufs/s3", "test/s3test"},
	"github.com/Azure":                 {"ufs/azure", "ufs/object/azstore", "test"},
	"golang.org/x/oauth2":              {"ufs/gs"},
	"github.com/erofs/go-erofs":        {"ufs/frozen"},
	"github.com/prometheus":            {"roles/daemon/metrics", "internal/proc"},
}

// placeOf returns the layer of a package, and the folder that puts it there.
func placeOf(dir string) (level int, folder string) {
	for folder = dir; ; folder = path.Dir(folder) {
		if level = slices.IndexFunc(layers, func(l layer) bool { return slices.Contains(strings.Fields(l.folders), folder) }); level >= 0 {
			return level, folder
		}
	}
}

func mayImport(dir, imported string) bool {
	level, folder := placeOf(dir)
	importedLevel, importedFolder := placeOf(imported)
	return importedLevel < level || importedLevel == level && (folder == importedFolder || !layers[level].independent)
}

func TestLayers(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{"fuse/draft", "internal/client"}: true, {"ufs/s3", "ufs/object"}: true, {"internal/proc", "internal/host"}: true,
		{"internal/client", "fuse"}: false, {"metastore", "raftlog"}: false, {"ufs", "internal/wire/pb"}: false,
		{"internal/conf", "ufs"}: false, {"roles/check", "test/mem"}: false,
	} {
		if got := mayImport(pair[0], pair[1]); got != want {
			t.Errorf("%s may import %s: %v, want %v", pair[0], pair[1], got, want)
		}
	}
}

func TestImports(t *testing.T) {
	for file, imports := range sources(t) {
		dir := path.Dir(file)
		for _, imported := range imports {
			if ours, ok := strings.CutPrefix(imported, "goosefs/"); ok && !strings.HasSuffix(file, "_test.go") && !mayImport(dir, ours) {
				t.Errorf("%s imports %s, which is in no lower layer (see docs/internals/architecture.md)", file, ours)
			}
			for library, users := range mayUse {
				if within(imported, library) && !slices.ContainsFunc(users, func(u string) bool { return within(dir, u) }) {
					t.Errorf("%s imports %s: only %v may (see mayUse)", file, imported, users)
				}
			}
		}
	}
}

// TestCode keeps what no linter knows: no init functions, no package called util.
func TestCode(t *testing.T) {
	for file := range sources(t) {
		for _, drawer := range []string{"util", "utils", "helper", "helpers", "common", "misc"} {
			if slices.Contains(strings.Split(path.Dir(file), "/"), drawer) {
				t.Errorf("%s: %q says nothing: name the package after what it gives", file, drawer)
			}
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range parsed.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Recv == nil && f.Name.Name == "init" {
				t.Errorf("%s has func init: pass what it sets up as an argument instead", file)
			}
		}
	}
}

// TestPathIsNoPattern keeps out the functions that take a folder and a pattern as one text.
func TestPathIsNoPattern(t *testing.T) {
	for file := range sources(t) {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for n := range ast.Preorder(parsed) {
			if s, ok := n.(*ast.SelectorExpr); ok && strings.HasSuffix(s.Sel.Name, "Glob") {
				t.Errorf("%s uses %s, which takes brackets in a folder's name for a pattern: use host.FindIn", file, types.ExprString(s))
			}
		}
	}
}

// sources are the imports of all files of the project but generated ones, by path.
func sources(t *testing.T) map[string][]string {
	t.Helper()
	atRoot(t)
	all := make(map[string][]string)
	err := filepath.WalkDir(".", func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (strings.HasPrefix(d.Name(), ".") && p != "." || d.Name() == "testdata" || p == "test/tools" || p == "packaging" || p == "bin") {
			return filepath.SkipDir
		}
		if !strings.HasSuffix(p, ".go") || strings.HasSuffix(p, ".pb.go") {
			return nil
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), p, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		all[filepath.ToSlash(p)] = nil
		for _, i := range parsed.Imports {
			imported, err := strconv.Unquote(i.Path.Value)
			if err != nil {
				return err
			}
			all[filepath.ToSlash(p)] = append(all[filepath.ToSlash(p)], imported)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(all) < 50 {
		t.Fatalf("found %d files only: the rules would hold of nothing", len(all))
	}
	return all
}

// within says whether p is dir or below it.
func within(p, dir string) bool {
	return p == dir || strings.HasPrefix(p, dir+"/")
}

// New packages go below the folders of the top level, and main.go is its only Go file.
func TestTopLevel(t *testing.T) {
	allowed := strings.Fields("main.go raftlog metastore blockcache ufs fuse roles internal test kubernetes packaging")
	for file := range sources(t) {
		if top, _, _ := strings.Cut(file, "/"); !slices.Contains(allowed, top) {
			t.Errorf("%s: the top level gets no further folder or Go file", file)
		}
	}
}

// maxMethods bounds the methods of a type. A type that outgrows it is split by what its parts own.
const maxMethods = 100

func TestSizeOfTypes(t *testing.T) {
	methods := make(map[string]int)
	for file := range sources(t) {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range parsed.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Recv != nil {
				methods[path.Dir(file)+"."+strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*")]++
			}
		}
	}
	for name, count := range methods {
		if count > maxMethods {
			t.Errorf("%s has %d methods, want at most %d: split it by what its parts own", name, count, maxMethods)
		}
	}
}

// Types of the master that embed all of it. The list only gets shorter: a new type gets what it needs.
const embedMaster = `adminService clusterService metricsService workersService`

// maxMasterMethods bounds the unexported methods of Master, which only assembles the services around the core.
const maxMasterMethods = 60

// What changes an under file system. In the master only the write-back log may call these.
const changeStores = `ChangerOf MkdirAll EnsureDir Changer Attributer Linker Trees Sweeper`

func TestMasterStructure(t *testing.T) {
	embedding, methods := strings.Fields(embedMaster), 0
	for file := range sources(t) {
		if !within(file, "roles/master") || within(file, "roles/master/writeback") || strings.HasSuffix(file, "_test.go") {
			continue
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(parsed, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				if n.Recv != nil && types.ExprString(n.Recv.List[0].Type) == "*Master" && !n.Name.IsExported() {
					methods++
				}
			case *ast.TypeSpec:
				if embedsAny(n, append([]string{"Master"}, embedding...)) && !slices.Contains(embedding, n.Name.Name) {
					t.Errorf("%s: %s embeds the whole master: give it what it needs", file, n.Name.Name)
				}
				if namesMaster(n) {
					t.Errorf("%s: %s has the whole master in a field: give it what it needs", file, n.Name.Name)
				}
			case *ast.SelectorExpr:
				from, _ := n.X.(*ast.Ident)
				if from != nil && (from.Name == "ufs" && slices.Contains(strings.Fields(changeStores), n.Sel.Name) ||
					from.Name == "u" && slices.Contains([]string{"Create", "Mkdir", "Remove", "Rename"}, n.Sel.Name)) {
					t.Errorf("%s uses %s.%s: only the write-back log changes an under file system", file, from.Name, n.Sel.Name)
				}
			}
			return true
		})
	}
	if methods == 0 || methods > maxMasterMethods {
		t.Errorf("Master has %d unexported methods, want 1 to %d: put the work into a service", methods, maxMasterMethods)
	}
}

func namesMaster(spec *ast.TypeSpec) bool {
	s, ok := spec.Type.(*ast.StructType)
	return ok && slices.ContainsFunc(s.Fields.List, func(f *ast.Field) bool { return len(f.Names) > 0 && types.ExprString(f.Type) == "*Master" })
}

func embedsAny(spec *ast.TypeSpec, names []string) bool {
	s, ok := spec.Type.(*ast.StructType)
	return ok && slices.ContainsFunc(s.Fields.List, func(f *ast.Field) bool {
		kind := f.Type
		if star, ok := kind.(*ast.StarExpr); ok {
			kind = star.X
		}
		name, ok := kind.(*ast.Ident)
		return ok && len(f.Names) == 0 && slices.Contains(names, name.Name)
	})
}
