package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const released = `package p

import (
	"context"
	"time"

	"m/internal/hidden"
)

const (
	Half             = 0.5
	Whole            = 2.0
	Letter           = 'a'
	Wait             = 3 * time.Second
	Third    float64 = 1.0 / 3
	Greeting         = "hello"
)

var Err error

type Name = string

type base struct{ Promoted int }

func (base) Inherited() {}

type T struct {
	base
	Field  map[Name][]*hidden.Inner
	secret int
}

func (*T) Method(ctx context.Context, more ...int) {}

type Key struct{ id int }

type Source interface{ Read() }

type Set[E comparable] map[E]bool

func (Set[E]) Has(E) bool { return false }

func Map[E ~int | ~string](e E) Set[E] { return nil }

func Bind(docs int) {}

func First(all func(func(int) bool)) int {
	for n := range all {
		return n
	}
	return 0
}
`

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// recorded is a module in the folder m below root, with the record of a release.
func recorded(t *testing.T) (root, releases string) {
	root, releases = t.TempDir(), t.TempDir()
	write(t, root+"/m/go.mod", "module m\n\ngo 1.26\n")
	write(t, root+"/m/p/p.go", released)
	write(t, root+"/m/q/q.go", "package q\n\nfunc F() {}\n")
	write(t, root+"/m/internal/hidden/hidden.go", "package hidden\n\ntype Inner struct{}\n\nfunc Free() {}\n")
	write(t, filepath.Join(releases, acceptedName), "# nothing\n")
	write(t, filepath.Join(releases, addedName), "# nothing\n")
	if err := record(root, releases+"/v1", []string{"m"}); err != nil {
		t.Fatal(err)
	}
	return root, releases
}

func wantError(t *testing.T, err error, words string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), words) {
		t.Errorf("got %v, want %q", err, words)
	}
}

func TestCompatibleChanges(t *testing.T) {
	root, releases := recorded(t)
	write(t, root+"/m/p/p.go", strings.Replace(released, "secret int", "Added string", 1)+"\nfunc New() {}\n")
	write(t, root+"/m/internal/hidden/hidden.go", "package hidden\n\ntype Inner struct{}\n")
	write(t, filepath.Join(releases, addedName), "m/p: New | callers need it\nm/p: T.* | so they do\n")
	if err := check(root, releases); err != nil {
		t.Error(err)
	}
}

func TestNewNames(t *testing.T) {
	root, releases := recorded(t)
	write(t, root+"/m/p/p.go", strings.NewReplacer("secret int", "Added, private int", "Promoted int", "Promoted, Also int").Replace(released)+`
const Limit = 1
type Alias = hidden.Other
func (*T) Pointer() {}
func (base) Embedded() {}
func (Set[E]) Len() int { return 0 }
func unexported() {}
type private struct{ Field int }
func (private) String() string { return "" }
`)
	write(t, root+"/m/p/p_test.go", "package p\n\nfunc ForTests() {}\n")
	write(t, root+"/m/r/r.go", "package r\n\ntype Reader interface{ Read() }\n")
	write(t, root+"/m/r/r.pb.go", "package r\n\ntype Message struct{ Id int }\n\nfunc (*Message) GetId() int { return 0 }\n")
	write(t, root+"/m/cmd/main.go", "package main\n\nfunc Run() {}\nfunc main() {}\n")
	write(t, root+"/m/internal/hidden/more.go", "package hidden\n\ntype Other struct{}\n\nfunc (Other) Leaked() {}\n")
	write(t, filepath.Join(releases, addedName), "m/p: Limit | callers need it\n")
	const want = `m/p: Alias
m/p: Alias.Leaked
m/p: Set.Len
m/p: T.Added
m/p: T.Also
m/p: T.Embedded
m/p: T.Pointer
m/r: Message
m/r: Message.Id
m/r: Reader
m/r: Reader.Read
the next release would freeze`
	if err := check(root, releases); err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}

	for _, line := range []string{"m/p: *", "m/p: * | "} {
		write(t, filepath.Join(releases, addedName), line)
		wantError(t, check(root, releases), "has no reason")
	}

	write(t, filepath.Join(releases, addedName), "")
	if err := record(root, releases+"/v2", []string{"m"}); err != nil {
		t.Fatal(err)
	}
	if err := check(root, releases); err != nil {
		t.Errorf("after their release: %v", err)
	}
}

func TestIncompatibleChanges(t *testing.T) {
	root, releases := recorded(t)
	write(t, root+"/m/p/p.go", strings.NewReplacer("0.5", "0.6", "var Err", "var Other", "Promoted", "promoted", "Inherited", "inherited", "more ...int", "more int",
		"id int", "id []int", "Read()", "Read(); Write()", "Has(", "has(", "docs int", "docs, secrets int").Replace(released))
	if err := os.RemoveAll(root + "/m/q"); err != nil {
		t.Fatal(err)
	}
	err := check(root, releases)
	for _, words := range []string{"Half: value changed", "since v1: m/p: Err: removed", "T.Promoted: removed", "Inherited", "Method: changed",
		"Key: old is comparable", "Source.Write: added", "Has: removed", "Bind: changed", "m/q: removed"} {
		wantError(t, err, words)
	}

	write(t, filepath.Join(releases, acceptedName), "m/p: *\nm/q: remove\n")
	if err = check(root, releases); err == nil || !strings.HasPrefix(err.Error(), "since v1: m/q: removed\nprograms") {
		t.Errorf("with all changes of p accepted: %v", err)
	}
}

func TestNothingToCompareIsAnError(t *testing.T) {
	root, releases := recorded(t)
	path := releases + "/v1/m/" + recordName
	for text, words := range map[string]string{
		"":                                  "it has no package",
		"-- m/p --\npackage p\nvar V":       "expected",
		"-- m/p --\npackage p\nvar V Other": "undefined: Other",
	} {
		write(t, path, text)
		wantError(t, check(root, releases), words)
	}
	write(t, path, "-- m/q --\npackage q\n")
	write(t, root+"/m/q/q.go", "package q\n\nvar V Other\n")
	wantError(t, check(root, releases), "m/q does not compile")
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	wantError(t, check(root, releases), "no record of a release")
}
