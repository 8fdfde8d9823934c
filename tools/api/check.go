package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/txtar"
)

const (
	acceptedName = "api-accepted.txt"
	addedName    = "api-added.txt"
)

// check compares the modules below root with the records below releases. Its error lists the incompatible changes, and the new names.
func check(root, releases string) error {
	accepted, err := readAccepted(filepath.Join(releases, acceptedName))
	if err != nil {
		return err
	}
	justified, err := readAdded(filepath.Join(releases, addedName))
	if err != nil {
		return err
	}
	records, err := readRecords(releases)
	if err != nil {
		return err
	}
	var broken, added []string
	for _, dir := range slices.Sorted(maps.Keys(records)) {
		var foreign []string
		for _, old := range records[dir] {
			foreign = append(foreign, old.foreignImports()...)
		}
		slices.Sort(foreign)
		now, err := load(filepath.Join(root, dir), slices.Compact(foreign))
		if err != nil {
			return err
		}
		names := now.names()
		for _, old := range records[dir] {
			packages, err := old.importable(now.foreign)
			if err != nil {
				return fmt.Errorf("%s: %w", old.record, err)
			}
			for _, change := range accepted.unmatched(incompatible(packages, now)) {
				broken = append(broken, "since "+old.commit+": "+change)
			}
			for _, p := range packages {
				for name := range namesOf(p) {
					delete(names, name)
				}
			}
		}
		added = append(added, justified.unmatched(slices.Sorted(maps.Keys(names)))...)
	}
	return errors.Join(
		findings(broken, "programs use these released names: keep the old form beside the new one, and mark it as deprecated"),
		findings(added, "the next release would freeze these new names: unexport them, move them below internal, or list them with a reason in "+
			filepath.Join(releases, addedName)))
}

func findings(lines []string, remedy string) error {
	if len(lines) == 0 {
		return nil
	}
	return fmt.Errorf("%s\n%s", strings.Join(lines, "\n"), remedy)
}

// readRecords returns the records below releases, by the folder of their module.
func readRecords(releases string) (map[string][]*release, error) {
	records := map[string][]*release{}
	err := fs.WalkDir(os.DirFS(releases), ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.Name() != recordName {
			return err
		}
		r, err := readRelease(filepath.Join(releases, path))
		if err != nil {
			return fmt.Errorf("%s: %w", filepath.Join(releases, path), err)
		}
		commit, below, _ := strings.Cut(path, "/")
		r.commit = commit
		records[filepath.Dir(below)] = append(records[filepath.Dir(below)], r)
		return nil
	})
	if err == nil && len(records) == 0 {
		err = fmt.Errorf("%s has no record of a release", releases)
	}
	return records, err
}

// incompatible are the changes from the packages of a release to a module that break a caller.
func incompatible(released []*types.Package, now module) (changes []string) {
	for _, p := range released {
		if now.own[p.Path()] == nil {
			changes = append(changes, p.Path()+": removed")
			continue
		}
		for _, c := range apidiff.Changes(p, now.own[p.Path()].Types).Changes {
			if !c.Compatible {
				changes = append(changes, p.Path()+": "+c.Message)
			}
		}
	}
	slices.Sort(changes)
	return changes
}

// A release gives the packages of a record.
type release struct {
	record    string // its file
	commit    string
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
	r := &release{record: record, positions: token.NewFileSet(), files: map[string]*ast.File{}}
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
	return paths
}

// importable returns the packages that programs could import. The foreign ones are those of other modules.
func (r *release) importable(foreign map[string]*types.Package) (all []*types.Package, err error) {
	r.packages = maps.Clone(foreign)
	for _, path := range slices.Sorted(maps.Keys(r.files)) {
		p, err := r.Import(path)
		if err != nil {
			return nil, err
		}
		if importable(p) {
			all = append(all, p)
		}
	}
	return all, nil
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
