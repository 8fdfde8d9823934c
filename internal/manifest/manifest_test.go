package manifest

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"

	"github.com/cockroachdb/datadriven"
)

// The two files that everything began with, word for word.
func TestSeed(t *testing.T) {
	docs, warnings, err := ReadPaths([]string{"testdata/seed/runtime.yaml", "testdata/seed/dataset.yaml"}, nil)
	if err != nil || len(warnings) > 0 {
		t.Fatal(warnings, err)
	}
	ds, rt, warnings, err := Bind(docs, "")
	if err != nil || len(warnings) > 0 {
		t.Fatal(warnings, err)
	}
	if want := (Dataset{
		Name: "hbase", Namespace: "default", AccessModes: []string{"ReadOnlyMany"},
		Mounts: []Mount{{MountPoint: "https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/", Name: "hbase"}},
	}); !reflect.DeepEqual(ds, want) {
		t.Errorf("got  %+v\nwant %+v", ds, want)
	}
	if want := (Runtime{
		Name: "hbase", Namespace: "default", Replicas: 3, Master: Master{Replicas: 3},
		Levels: []Level{{MediumType: "HDD", Paths: []string{"/mnt/disk1"}, Quotas: []int64{2 << 30}, High: 0.8, Low: 0.7, Line: 9}},
	}); !reflect.DeepEqual(rt, want) {
		t.Errorf("got  %+v\nwant %+v", rt, want)
	}
	if got := ds.Mounts[0].AlluxioPath(); got != "/hbase" {
		t.Errorf("mounted at %s", got)
	}
}

// TestTranscripts plays testdata/parse and testdata/bind. Commands:
//
//	parse         input: a manifest; output: what was read of it, or what is wrong
//	file NAME     makes a file
//	bind PATH…    reads paths (with - for the input) and joins what is in them; secrets=FOLDER has their secrets
//
// go test ./manifest -run TestTranscripts -rewrite writes the outputs anew; commit only what you understand.
func TestTranscripts(t *testing.T) {
	for _, folder := range []string{"testdata/parse", "testdata/bind"} {
		datadriven.Walk(t, folder, func(t *testing.T, path string) {
			dir := t.TempDir()
			datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
				input := strings.ReplaceAll(d.Input, "␉", "\t")
				switch d.Cmd {
				case "parse":
					docs, warnings, err := Parse("f.yaml", strings.NewReader(input))
					return report(t, docs, warnings, err)
				case "file":
					name := filepath.Join(dir, d.CmdArgs[0].Key)
					if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(input), 0o644)); err != nil {
						t.Fatal(err)
					}
					return ""
				case "bind":
					var paths []string
					secrets := ""
					for _, a := range d.CmdArgs {
						if a.Key == "secrets" {
							secrets = filepath.Join(dir, a.Vals[0])
							continue
						}
						if a.Key != Stdin {
							a.Key = filepath.Join(dir, a.Key)
						}
						paths = append(paths, a.Key)
					}
					return strings.ReplaceAll(bind(t, paths, secrets, input), dir, "DIR")
				}
				return "unknown command\n"
			})
		})
	}
}

func bind(t *testing.T, paths []string, secrets, input string) string {
	docs, warnings, err := ReadPaths(paths, strings.NewReader(input))
	if err != nil {
		return report(t, nil, warnings, err)
	}
	ds, rt, more, err := Bind(docs, secrets)
	if err != nil {
		return report(t, nil, append(warnings, more...), err)
	}
	return report(t, []Document{{Dataset: &ds}, {Runtime: &rt}}, append(warnings, more...), nil)
}

func report(t *testing.T, docs []Document, warnings []Warning, err error) string {
	var b strings.Builder
	for _, w := range warnings {
		fmt.Fprintf(&b, "warning: %v\n", w)
	}
	if err != nil {
		var errno syscall.Errno
		if !errors.As(err, &errno) {
			t.Errorf("error without an errno: %v", err)
		}
		return fmt.Sprintf("%s%v\n", b.String(), err)
	}
	for _, doc := range docs {
		switch {
		case doc.Dataset != nil:
			describeDataset(&b, *doc.Dataset)
		case doc.Runtime != nil:
			describeRuntime(&b, *doc.Runtime)
		default:
			fmt.Fprintf(&b, "secret %s/%s with %v\n", doc.Secret.Namespace, doc.Secret.Name, slices.Sorted(maps.Keys(doc.Secret.Data)))
		}
	}
	return b.String()
}

func describeDataset(b *strings.Builder, ds Dataset) {
	fmt.Fprintf(b, "dataset %s/%s %v read-only %v\n", ds.Namespace, ds.Name, ds.AccessModes, ds.ReadOnly())
	if ds.Owner != nil {
		fmt.Fprintf(b, "  owner %+v\n", *ds.Owner)
	}
	for _, m := range ds.Mounts {
		fmt.Fprintf(b, "  %s ← %s read-only %v shared %v%s\n", m.AlluxioPath(), m.MountPoint, m.ReadOnly, m.Shared, pairs(m.ShownOptions()))
	}
}

func describeRuntime(b *strings.Builder, rt Runtime) {
	fmt.Fprintf(b, "runtime %s/%s, %d masters, %d workers%s\n", rt.Namespace, rt.Name, rt.Master.Replicas, rt.Replicas, pairs(rt.Properties))
	for i, p := range []Process{rt.Master.Process, rt.Worker.Process, rt.Fuse.Process} {
		if len(p.Properties)+len(p.Env) > 0 {
			fmt.Fprintf(b, "  %s%s env%s\n", []string{"master", "worker", "fuse"}[i], pairs(p.Properties), pairs(p.Env))
		}
	}
	if rt.Proxy.Enabled {
		fmt.Fprintf(b, "  proxy%s env%s\n", pairs(rt.Proxy.Properties), pairs(rt.Proxy.Env))
	}
	if len(rt.Fuse.Args) > 0 {
		fmt.Fprintf(b, "  fuse %q options %q\n", rt.Fuse.Args, rt.Fuse.MountOptions())
	}
	for _, l := range rt.Levels {
		fmt.Fprintf(b, "  %s %v %v high %v low %v line %d\n", l.MediumType, l.Paths, l.Quotas, l.High, l.Low, l.Line)
	}
}

func pairs(m map[string]string) string {
	var b strings.Builder
	for _, k := range slices.Sorted(maps.Keys(m)) {
		fmt.Fprintf(&b, " %s=%s", k, m[k])
	}
	return b.String()
}

// Texts that are too awkward for a transcript.
func TestRefusedTexts(t *testing.T) {
	head := "apiVersion: data.fluid.io/v1alpha1\nkind: Dataset\nmetadata: {name: x}\n"
	bomb := "spec:\n  a: &a [x,x,x,x,x,x,x,x,x]\n"
	for i, last := 0, "a"; i < 8; i++ {
		next := string(rune('b' + i))
		bomb += fmt.Sprintf("  %s: &%s [%s]\n", next, next, strings.Repeat("*"+last+",", 9))
		last = next
	}
	for name, test := range map[string]struct {
		text, want string
		errno      syscall.Errno
	}{
		"alias bomb":     {head + bomb, "more than 20000 values once aliases are expanded", syscall.EINVAL},
		"alias in alias": {head + "spec: &s\n  mounts: [*s]\n", "nested more than 50 deep, or an alias within itself", syscall.EINVAL},
		"deep":           {head + "spec: " + strings.Repeat("[", 9000) + strings.Repeat("]", 9000), "nested more than 50 deep", syscall.EINVAL},
		"deeper":         {head + "spec: " + strings.Repeat("[", 400_000), "not YAML", syscall.EINVAL},
		"large":          {head + strings.Repeat("#", maxFile), "file too large", syscall.EFBIG},
		"many documents": {strings.Repeat("---\na: 1\n", 101), "more than 100 documents", syscall.EINVAL},
		"fence":          {"```yaml\n" + head + "```\n", "f.yaml:1: a line with ``` is not YAML", syscall.EINVAL},
		"latin 1":        {head + "spec: \xe9\n", "f.yaml:4: not UTF-8 text", syscall.EINVAL},
		"binary":         {head + "spec: !!binary aGVsbG8=\n", "not an object", syscall.EINVAL},
		"control":        {head + "spec: {mounts: [{mountPoint: \"https://h/\\n\"}]}\n", "control character", syscall.EINVAL},
		"long name":      {strings.Replace(head, "x", strings.Repeat("x", 64), 1), "at most 63", syscall.EINVAL},
	} {
		t.Run(name, func(t *testing.T) {
			_, _, err := Parse("f.yaml", strings.NewReader(test.text))
			var errno syscall.Errno
			if err == nil || !strings.Contains(err.Error(), test.want) || !errors.As(err, &errno) || errno != test.errno {
				t.Fatalf("%v; want %q and %v", err, test.want, test.errno)
			}
			if len(err.Error()) > 2000 || !strings.HasPrefix(err.Error(), "f.yaml") && errno != syscall.EFBIG {
				t.Errorf("not a message for people: %.300s", err)
			}
		})
	}
}

func TestReadErrors(t *testing.T) {
	_, _, err := Parse("f.yaml", iotest.ErrReader(syscall.EIO))
	if !errors.Is(err, syscall.EIO) {
		t.Errorf("reader fails: %v", err)
	}
	_, _, err = ReadPaths([]string{"-"}, iotest.ErrReader(syscall.EIO))
	if !errors.Is(err, syscall.EIO) {
		t.Errorf("standard input fails: %v", err)
	}
	loop := filepath.Join(t.TempDir(), "loop.yaml")
	if err := os.Symlink(loop, loop); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{loop, filepath.Dir(loop)} {
		if _, _, err := ReadPaths([]string{path}, nil); !errors.Is(err, syscall.ELOOP) {
			t.Errorf("%s: %v", path, err)
		}
	}
}

func TestDefaultRuntimeIsValid(t *testing.T) {
	rt := DefaultRuntime("x")
	if rt.Master.Replicas%2 == 0 || len(rt.Levels[0].Paths) != len(rt.Levels[0].Quotas) || rt.Levels[0].Low >= rt.Levels[0].High {
		t.Errorf("%+v", rt)
	}
}

// Whatever the text, Parse ends, and what it accepts keeps its promises.
func FuzzParse(f *testing.F) {
	for _, path := range []string{"testdata/seed/dataset.yaml", "testdata/seed/runtime.yaml"} {
		data, err := os.ReadFile(path)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(string(data))
	}
	f.Add("apiVersion: data.fluid.io/v1alpha1\nkind: GooseFSRuntime\nmetadata: {name: x}\nspec: {replicas: 1, master: {replicas: 1}, tieredstore: {levels: [{mediumtype: MEM, path: '/a,/b', quotaList: '1,2'}]}}")
	f.Add("a: &a [*a]\n---\n? [x]\n: y\n<<: *a")
	f.Fuzz(func(t *testing.T, text string) {
		docs, _, err := Parse("f", strings.NewReader(text))
		if err != nil {
			return
		}
		for _, doc := range docs {
			switch {
			case doc.Dataset != nil:
				if len(doc.Dataset.Mounts) == 0 || !label.MatchString(doc.Dataset.Name) {
					t.Errorf("%+v", doc.Dataset)
				}
				for _, m := range doc.Dataset.Mounts {
					if p := m.AlluxioPath(); p[0] != '/' || strings.Contains(p, "/../") || !strings.Contains(m.MountPoint, "://") {
						t.Errorf("%+v", m)
					}
				}
			case doc.Runtime != nil:
				rt := doc.Runtime
				if rt.Replicas < 1 || rt.Master.Replicas < 1 || rt.Master.Replicas%2 == 0 || len(rt.Levels) == 0 {
					t.Errorf("%+v", rt)
				}
				for _, l := range rt.Levels {
					if len(l.Paths) != len(l.Quotas) || len(l.Paths) == 0 || l.Low > l.High || l.High > 1 || slices.Min(l.Quotas) < 1 {
						t.Errorf("%+v", l)
					}
				}
			case doc.Secret != nil:
				if !label.MatchString(doc.Secret.Name) || doc.Secret.Data == nil {
					t.Errorf("%+v", doc.Secret)
				}
			default:
				t.Error("a document without content")
			}
		}
	})
}

// Where the value of an option comes from: a Secret's key in either form, or a file of the folder; the mount's own options win
// over all that it shares, and those of encryptOptions over the plain ones beside them.
func TestSecretValues(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(os.Mkdir(filepath.Join(dir, "mounted"), 0o700), os.WriteFile(filepath.Join(dir, "mounted", "key"), []byte("from a file\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	docs, _, err := Parse("f.yaml", strings.NewReader(`
apiVersion: v1
kind: Secret
metadata: {name: keys}
type: Opaque
data: {id: ZnJvbSBiYXNlNjQK, both: bm8=}
stringData: {both: plain text wins}
---
apiVersion: data.fluid.io/v1alpha1
kind: Dataset
metadata: {name: x}
spec:
  sharedOptions: {region: shared}
  sharedEncryptOptions:
    - {name: a, valueFrom: {secretKeyRef: {name: keys, key: id}}}
    - {name: own, valueFrom: {secretKeyRef: {name: keys, key: id}}}
  mounts:
    - mountPoint: s3://b/
      name: one
      options: {own: the mount's, b: no}
      encryptOptions:
        - {name: b, valueFrom: {secretKeyRef: {name: keys, key: both}}}
        - {name: c, valueFrom: {secretKeyRef: {name: mounted, key: key}}}
    - {mountPoint: s3://c/, name: two}
`))
	if err != nil {
		t.Fatal(err)
	}
	ds, _, _, err := Bind(docs, dir)
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []map[string]string{
		{"region": "shared", "a": "from base64", "own": "the mount's", "b": "plain text wins", "c": "from a file"},
		{"region": "shared", "a": "from base64", "own": "from base64"},
	} {
		m := ds.Mounts[i]
		if !maps.Equal(m.Options, want) {
			t.Errorf("mount %d: %v", i, m.Options)
		}
		shown := m.ShownOptions()
		for _, name := range m.Secrets {
			if shown[name] != "******" {
				t.Errorf("mount %d shows %s=%s", i, name, shown[name])
			}
		}
		if len(m.Secrets) != []int{3, 2}[i] {
			t.Errorf("mount %d: secret are %v", i, m.Secrets)
		}
	}
}
