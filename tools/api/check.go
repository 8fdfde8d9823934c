package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/txtar"
)

const acceptedName = "api-accepted.txt"

// check compares the modules below root with the records below releases. Its error lists the incompatible changes.
func check(root, releases string) error {
	accepted, err := readAccepted(filepath.Join(releases, acceptedName))
	if err != nil {
		return err
	}
	var records, broken []string
	err = fs.WalkDir(os.DirFS(releases), ".", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Name() == recordName {
			records = append(records, path)
		}
		return err
	})
	if err != nil {
		return err
	}
	if len(records) == 0 {
		return fmt.Errorf("%s has no record of a release", releases)
	}
	for _, path := range records {
		release, below, _ := strings.Cut(path, "/")
		changes, err := incompatible(filepath.Join(releases, path), filepath.Join(root, filepath.Dir(below)))
		if err != nil {
			return fmt.Errorf("%s: %w", filepath.Join(releases, path), err)
		}
		for _, change := range changes {
			if !slices.ContainsFunc(accepted, func(a *regexp.Regexp) bool { return a.MatchString(change) }) {
				broken = append(broken, "since "+release+": "+change)
			}
		}
	}
	if len(broken) > 0 {
		return fmt.Errorf("%s\nprograms use these released names: keep the old form beside the new one, and mark it as deprecated", strings.Join(broken, "\n"))
	}
	return nil
}

// readAccepted reads patterns of whole changes, one a line. * stands for any text, and # begins a comment line.
func readAccepted(path string) ([]*regexp.Regexp, error) {
	text, err := os.ReadFile(path)
	var patterns []*regexp.Regexp
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			patterns = append(patterns, regexp.MustCompile("^"+strings.ReplaceAll(regexp.QuoteMeta(line), `\*`, ".*")+"$"))
		}
	}
	return patterns, err
}

// incompatible are the changes from a record to the module in dir that break a caller.
func incompatible(record, dir string) ([]string, error) {
	old, err := readRelease(record)
	if err != nil {
		return nil, err
	}
	now, err := load(dir, old.foreignImports())
	if err != nil {
		return nil, err
	}
	old.packages = now.foreign
	var changes []string
	for _, path := range slices.Sorted(maps.Keys(old.files)) {
		p, err := old.Import(path)
		switch {
		case err != nil:
			return nil, err
		case !importable(p):
		case now.own[path] == nil:
			changes = append(changes, path+": removed")
		default:
			for _, c := range apidiff.Changes(p, now.own[path].Types).Changes {
				if !c.Compatible {
					changes = append(changes, path+": "+c.Message)
				}
			}
		}
	}
	slices.Sort(changes)
	return changes, nil
}

// A release gives the packages of a record.
type release struct {
	positions *token.FileSet
	files     map[string]*ast.File      // by import path
	packages  map[string]*types.Package // those of other modules, and those of files that were imported
}

func readRelease(record string) (*release, error) {
	archive, err := txtar.ParseFile(record)
	if err != nil {
		return nil, err
	}
	if len(archive.Files) == 0 {
		return nil, fmt.Errorf("it has no package")
	}
	r := &release{positions: token.NewFileSet(), files: map[string]*ast.File{}}
	for _, f := range archive.Files {
		if r.files[f.Name], err = parser.ParseFile(r.positions, f.Name, f.Data, parser.SkipObjectResolution); err != nil {
			return nil, err
		}
	}
	return r, nil
}

func (r *release) foreignImports() (paths []string) {
	for _, f := range r.files {
		for _, i := range f.Imports {
			if path := strings.Trim(i.Path.Value, `"`); r.files[path] == nil {
				paths = append(paths, path)
			}
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

func (r *release) Import(path string) (*types.Package, error) {
	if p := r.packages[path]; p != nil {
		return p, nil
	}
	if r.files[path] == nil {
		return nil, fmt.Errorf("the record lacks %s", path)
	}
	var failure error
	config := types.Config{Importer: r, IgnoreFuncBodies: true, Error: func(err error) {
		if e, ok := err.(types.Error); failure == nil && !(ok && e.Soft) { // a generic function without a body is a soft error
			failure = err
		}
	}}
	r.packages[path], _ = config.Check(path, r.positions, []*ast.File{r.files[path]}, nil)
	return r.packages[path], failure
}
