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

// Which package may import which. A folder's rule holds for all below it, unless a longer one is here.
var mayImport = map[string][]string{
	".":                               {"conf", "roles", "secrets", "shell", "ufs/s3", "ufs/scheme"},
	"roles":                           {"internal/owneronly", "internal/shorthand", "internal/hidden", "internal/dropped", "internal/memory", "roles", "accounts", "client", "conf", "secrets", "fuse", "wire", "blockcache", "raftlog", "diskspace", "ufs/frozen", "ufs/scheme", "ufs/s3", "internal/pki", "internal/hostmode", "internal/activity", "hostcheck", "internal/ports", "internal/instant", "shell", "draft", "internal/kernel", "internal/queue"},
	"roles/master":                    {"roles/internal/ident", "internal/rights", "internal/ping", "internal/hidden", "roles/internal/ownstate", "roles/internal/enroll", "roles/internal/backup", "roles/internal/offline", "internal/hits", "roles/usage", "internal/shares", "raftlog", "metastore", "filelock", "internal/extent", "ufs", "wire", "conf", "secrets", "roles/inspect", "roles/metrics", "internal/pki", "internal/limits", "internal/visitors", "internal/history", "internal/coherence", "internal/namesonly", "internal/grant", "internal/linkscope", "internal/portcheck"},
	"roles/master/access":             {"metastore", "wire", "internal/pki", "ufs/frozen"},
	"roles/master/internal/writeback": {"internal/piggyback", "internal/uploads", "internal/extent", "metastore", "ufs", "wire", "secrets"},
	"roles/master/internal/objects":   {"metastore", "wire", "ufs", "roles/master/internal/writeback", "roles/master/access", "roles/master/internal/core", "roles/master/internal/metasync"},
	"roles/master/internal/jobs":      {"internal/rights", "internal/linkscope", "metastore", "wire", "internal/shares", "roles/master/access", "roles/master/loading", "roles/master/workers", "roles/master/internal/snapshots", "roles/master/internal/core", "roles/master/internal/metasync", "roles/master/internal/writeback", "internal/pathlist"},
	"roles/master/internal/snapshots": {"metastore", "ufs", "wire", "secrets", "roles/master/internal/writeback", "roles/master/access"},
	"roles/master/internal/metasync":  {"metastore", "ufs", "wire", "roles/master/access", "roles/master/internal/events", "roles/master/internal/refresh", "roles/master/internal/writeback", "roles/master/internal/sources", "roles/master/internal/forget"},
	"roles/master/internal/grants":    {"metastore", "wire", "internal/coherence"},
	"roles/master/internal/queues":    {"metastore", "wire", "roles/master/internal/core", "roles/master/internal/grants", "roles/master/internal/sessions", "roles/master/internal/snapshots", "roles/master/internal/writeback"},
	"roles/master/internal/diff":      {"metastore", "ufs", "wire"},
	"roles/master/internal/refresh":   {"metastore", "ufs"},
	"roles/master/internal/events":    {"metastore", "ufs"},
	"roles/master/internal/feed":      {"metastore", "wire", "roles/master/access", "roles/master/internal/refresh"},
	"roles/master/internal/sessions":  {"internal/dropped", "metastore", "wire", "internal/coherence"},
	"roles/master/internal/health":    {"metastore", "ufs", "wire", "secrets"},
	"roles/master/workers":            {"metastore", "wire", "internal/shares", "internal/smallmap"},
	"roles/worker":                    {"roles/internal/ident", "internal/ping", "roles/internal/ownstate", "internal/uploads", "internal/link", "internal/outage", "internal/memory", "internal/blockcodec", "internal/extent", "roles/usage", "internal/shares", "blockcache", "ufs", "client", "wire", "conf", "roles/inspect", "roles/metrics", "secrets", "internal/pki", "internal/limits", "internal/history", "internal/room", "internal/lane", "internal/pagecache", "internal/portcheck"},
	"roles/bench":                     {"client", "conf", "diskspace", "fuse/mountinfo", "metastore", "wire", "internal/ports"},
	"roles/proxy":                     {"internal/rights", "secrets", "internal/memory", "client", "wire", "conf", "latency", "roles/metrics", "internal/pki", "internal/history"},
	"roles/usage":                     {"ufs", "wire"},
	"roles/metrics":                   {"latency", "ufs", "wire"},
	"roles/web":                       {"roles/metrics"},
	"roles/up":                        {"internal/owneronly", "internal/memory", "client", "fuse/mountinfo", "fuse/servers", "conf", "manifest", "wire", "roles/up", "roles/apply", "roles/internal/discovery", "diskspace", "secrets"},
	"roles/apply":                     {"client", "conf", "manifest"},
	"roles/csi":                       {"fuse", "wire", "ufs/frozen", "internal/bucketvolume"},
	"roles/standalone":                {"internal/link", "internal/ping", "conf", "secrets", "ufs", "fuse", "wire", "diskspace", "roles/internal/background", "internal/instant", "internal/shorthand"},
	"roles/internal/job":              {"wire", "roles/internal/launcher", "roles/internal/processes"},
	"roles/internal/launcher":         {},
	"roles/internal/processes":        {},
	"roles/internal/covered":          {},
	"roles/internal/s3env":            {},
	"roles/internal/background":       {},
	"roles/internal/guard":            {"fuse/mountinfo"},
	"roles/systemd":                   {"roles/internal/guard", "roles/internal/units", "conf", "manifest", "internal/pki", "secrets"},
	"roles/trial":                     {"internal/link", "conf", "ufs", "secrets", "internal/proof", "internal/shorthand"},
	"internal/ping":                   {"internal/link", "ufs"},
	"internal/hotspots":               {},
	"internal/proof":                  {},
	"roles/rolestest":                 {"roles", "client", "wire", "blockcache", "raftlog", "internal/pki", "internal/limits"},
	"roles/internal/backup":           {"metastore", "secrets", "internal/pki"},
	"roles/internal/offline":          {"metastore", "raftlog", "ufs/frozen"},
	"roles/inspect":                   {"conf", "hostcheck", "wire", "internal/pki", "internal/portcheck"},
	"filelock":                        {},
	"internal/dropped":                {"wire"},
	"draft":                           {"internal/salvage", "internal/history", "internal/dropped", "internal/uploads", "client", "internal/coherence", "internal/extent", "internal/room"},
	"draft/internal/upload":           {"internal/uploads", "internal/extent", "internal/room"},
	"internal/uploads":                {"ufs", "internal/extent"},
	"internal/clitest":                {},
	"internal/pagebudget":             {},
	"internal/room":                   {},
	"internal/blockcodec":             {"wire"},
	"internal/extent":                 {},
	"internal/coherence":              {},
	"internal/pki":                    {},
	"internal/instant":                {},
	"internal/shorthand":              {},
	"internal/bucketvolume":           {"conf", "internal/shorthand"},
	"internal/portcheck":              {"conf", "wire"},
	"internal/history":                {"wire"},
	"internal/limits":                 {"wire"},
	"internal/hits":                   {"wire"},
	"internal/activity":               {"wire"},
	"roles/internal/console":          {"internal/hits", "client", "shell", "conf", "secrets", "internal/visitors"},
	"internal/visitors":               {"wire", "internal/owneronly"},
	"internal/owneronly":              {"wire"},
	"internal/lane":                   {"internal/blockcodec", "wire"},
	"internal/pagecache":              {},
	"internal/memory":                 {"diskspace"},
	"internal/ports":                  {},
	"internal/kernel":                 {},
	"internal/linkscope":              {},
	"internal/namesonly":              {},
	"internal/grant":                  {},
	"internal/piggyback":              {},
	"internal/names":                  {"client", "internal/listing", "internal/namesonly"},
	"internal/salvage":                {},
	"internal/queue":                  {"internal/dropped", "internal/salvage", "client", "wire", "internal/coherence", "internal/grant", "internal/history"},
	"internal/exclusive":              {"client", "wire", "ufs", "internal/coherence", "internal/names", "internal/queue"},
	"internal/pack":                   {"internal/seekahead"},
	"internal/pathlist":               {},
	"internal/seekahead":              {},
	"internal/shares":                 {},
	"fuse":                            {"internal/listing", "internal/memory", "internal/activity", "client", "draft", "filelock", "accounts", "latency", "ufs/frozen", "internal/extent", "internal/history", "internal/pagecache", "internal/kernel", "internal/namesonly", "internal/grant", "internal/linkscope", "internal/names", "internal/queue", "internal/exclusive", "internal/dropped"},
	"shell":                           {"internal/hostmode", "internal/rights", "internal/proof", "internal/portcheck", "internal/dropped", "internal/shorthand", "internal/listing", "internal/linkscope", "internal/activity", "internal/hits", "client", "internal/shares", "fuse/mountinfo", "fuse/servers", "conf", "hostcheck", "secrets", "accounts", "ufs/frozen", "internal/pki", "internal/history", "internal/instant", "internal/pathlist"},
	"client":                          {"internal/rights", "internal/hotspots", "internal/dropped", "internal/listing", "internal/grant", "internal/uploads", "internal/blockcodec", "internal/room", "internal/activity", "internal/hits", "wire", "filelock", "internal/coherence", "internal/extent", "internal/lane", "internal/pack", "internal/pagecache", "internal/pki", "internal/limits", "internal/history", "internal/pathlist", "internal/portcheck"},
	"manifest":                        {"conf"},
	"accounts":                        {},
	"raftlog":                         {"diskspace", "latency", "internal/piggyback"},
	"latency":                         {},
	"metastore":                       {"secrets", "internal/extent", "diskspace"},
	"blockcache":                      {"internal/memory", "diskspace", "internal/pack", "internal/pagecache", "internal/smallmap", "internal/seekahead"},
	"diskspace":                       {},
	"hostcheck":                       {"conf", "internal/pki", "internal/kernel"},
	"internal/listing":                {"ufs"},
	"ufs":                             {"internal/hotspots", "internal/shorthand", "internal/hidden", "internal/listing", "internal/pagebudget", "accounts", "internal/hostmode", "internal/link", "internal/memory", "internal/uploads", "internal/proof"},
	"internal/outage":                 {"internal/link", "secrets", "ufs"},
	"internal/link":                   {"internal/hotspots", "ufs"},
	"internal/glob":                   {},
	"internal/rights":                 {},
	"internal/hidden":                 {},
	"internal/hostmode":               {"internal/rights"},
	"ufs/s3/s3test":                   {"ufs", "test/need", "internal/ports"},
	"ufs/internal/azstore":            {"ufs", "internal/link", "secrets"},
	"internal/azurite":                {"test", "ufs/ufstest", "internal/ports"},
	"ufs/options":                     {"ufs", "conf"},
	"wire":                            {"accounts", "filelock", "internal/pki"},
	"conf":                            {"secrets"},
	"secrets":                         {},
	"kubernetes":                      {"internal/hits", "client", "manifest", "conf", "wire", "roles/apply", "internal/pki", "secrets", "internal/ports", "internal/bucketvolume", "internal/dropped", "ufs/frozen"},
	"test/calls":                      {"test/wait", "wire"},
	"test":                            {"internal/kernel"},
}

// What every package may import.
const basics = "internal/glob"

// What every package of the master may import.
const masterBasics = "internal/link internal/listing internal/outage internal/pagebudget roles/master/internal/diff roles/master/internal/fserr roles/master/internal/nspath roles/master/internal/sleep"

// Which folders may use a library that is one folder's business.
var mayUse = map[string][]string{
	"google.golang.org/grpc":           {"wire", "internal/pki", "client", "roles", "test/calls", "test/hosts", "test/write", "test/e2e", "kubernetes/test/sanity", "internal/blockcodec", "internal/lane", "internal/limits", "internal/history", "internal/namesonly", "internal/grant", "internal/linkscope"},
	"go.etcd.io/bbolt":                 {"metastore", "blockcache"},
	"go.etcd.io/raft":                  {"raftlog", "roles/master", "test/sim"},
	"go.etcd.io/etcd":                  {"raftlog", "kubernetes/test/node"},
	"github.com/hanwen/go-fuse":        {"fuse", "test/baddisk"},
	"github.com/urfave/cli":            {".", "roles", "shell", "internal/clitest", "test/mount", "test/history", "test/rights", "test/snapshots"},
	"github.com/jedib0t/go-pretty":     {"shell", "roles/up"},
	"github.com/magiconair/properties": {"conf"},
	"go.yaml.in/yaml":                  {"manifest", "roles/up", "shell/redact"},
	"golang.org/x/net/html":            {"ufs/web"},
	"github.com/colinmarc/hdfs":        {"ufs/hdfs"},
	"github.com/jcmturner/gokrb5":      {"ufs/hdfs"},
	"github.com/minio/minio-go":        {"ufs", "test/speed", "test/clients", "test/history", "test/rights", "test/snapshots", "test/baddisk", "test/chaos", "test/write", "roles/proxy"},
	"github.com/aws":                   {"ufs/s3"},
	"github.com/Azure":                 {"ufs/internal/azure", "ufs/internal/azstore", "internal/azurite", "test/e2e"},
	"golang.org/x/oauth2":              {"ufs/internal/gs"},
	"github.com/erofs/go-erofs":        {"ufs/frozen"},
	"github.com/prometheus":            {"roles/metrics"},
}

func TestImports(t *testing.T) {
	for file, imports := range sources(t) {
		dir := path.Dir(file)
		test := strings.HasSuffix(file, "_test.go")
		for _, imported := range imports {
			if ours, ok := strings.CutPrefix(imported, "goosefs/"); ok {
				rule := ruleOf(dir)
				if ours == basics || within(rule, "roles/master") && slices.Contains(strings.Fields(masterBasics), ours) {
					continue
				}
				if !test && !within(ours, rule) && !slices.ContainsFunc(mayImport[rule], func(p string) bool { return within(ours, p) }) {
					t.Errorf("%s imports goosefs/%s: %s may import only itself and %v (see docs/internals/architecture.md)", file, ours, rule, mayImport[rule])
				}
				continue
			}
			for library, users := range mayUse {
				if within(imported, library) && !slices.ContainsFunc(users, func(u string) bool { return dir == u || u != "." && within(dir, u) }) {
					t.Errorf("%s imports %s: only %v may (see mayUse in arch_test.go)", file, imported, users)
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
				t.Errorf("%s uses %s, which takes brackets in a folder's name for a pattern: use glob.In", file, types.ExprString(s))
			}
		}
	}
}

// sources are the imports of all files of the project but generated ones, by path.
func sources(t *testing.T) map[string][]string {
	t.Helper()
	all := make(map[string][]string)
	err := filepath.WalkDir(".", func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (strings.HasPrefix(d.Name(), ".") && p != "." || d.Name() == "testdata" || p == "tools" || p == "bin") {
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

// ruleOf is the longest folder with a rule that dir is in.
func ruleOf(dir string) string {
	for d := dir; ; d = path.Dir(d) {
		if _, ok := mayImport[d]; ok || d == "." {
			return d
		}
	}
}

// within says whether p is dir or below it.
func within(p, dir string) bool {
	return p == dir || strings.HasPrefix(p, dir+"/")
}

// The folders at the top are released import paths. New packages go below them, or below internal.
func TestTopLevel(t *testing.T) {
	allowed := strings.Fields(`accounts blockcache client conf diskspace draft filelock fuse hostcheck internal kubernetes latency manifest
		metastore raftlog roles secrets shell test ufs wire`)
	for file := range sources(t) {
		if top, _, below := strings.Cut(file, "/"); below && !slices.Contains(allowed, top) {
			t.Errorf("%s: the top level gets no further folder", file)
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
		if !within(file, "roles/master") || within(file, "roles/master/internal/writeback") || strings.HasSuffix(file, "_test.go") {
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
