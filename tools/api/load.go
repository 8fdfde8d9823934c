package main

import (
	"fmt"
	"go/types"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

// A module is the compiled packages of one go.mod.
type module struct {
	own     map[string]*packages.Package // by import path
	foreign map[string]*types.Package    // those of other modules that were asked for
}

// load compiles the module in dir, and the packages of other modules that also names.
func load(dir string, also []string) (module, error) {
	config := &packages.Config{Dir: dir, Mode: packages.NeedName | packages.NeedTypes | packages.NeedModule}
	loaded, err := packages.Load(config, append([]string{"./..."}, also...)...)
	if err != nil {
		return module{}, err
	}
	m := module{own: map[string]*packages.Package{}, foreign: map[string]*types.Package{}}
	for _, p := range loaded {
		if len(p.Errors) > 0 {
			return module{}, fmt.Errorf("%s does not compile: %v", p.PkgPath, p.Errors[0])
		}
		if p.Module != nil && p.Module.Main {
			m.own[p.PkgPath] = p
		} else {
			m.foreign[p.PkgPath] = p.Types
		}
	}
	return m, nil
}

// inMessages reports whether o is declared in the code that is generated for the messages of one of the module's protos.
func (m module) inMessages(o types.Object) bool {
	if o.Pkg() == nil || m.own[o.Pkg().Path()] == nil {
		return false
	}
	source := m.own[o.Pkg().Path()].Fset.Position(o.Pos()).Filename
	return strings.HasSuffix(source, ".pb.go") && !strings.HasSuffix(source, "_grpc.pb.go")
}

// importable says whether a program outside the module can import p.
func importable(p *types.Package) bool {
	return p.Name() != "main" && !slices.Contains(strings.Split(p.Path(), "/"), "internal")
}
