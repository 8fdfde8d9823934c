package main

import (
	"fmt"
	"go/constant"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/tools/txtar"
)

const recordName = "api.txt"

// The compiler names the results of a function that returns from a loop over an iterator.
var madeUpName = regexp.MustCompile(`#rv\d+ `)

// record writes the record of each of the modules below root into the same folder below release.
func record(root, release string, modules []string) error {
	for _, dir := range modules {
		m, err := load(filepath.Join(root, dir), nil)
		if err != nil {
			return err
		}
		if err := os.MkdirAll(filepath.Join(release, dir), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(release, dir, recordName), txtar.Format(declarations(m)), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// declarations are the exported names of m, and the types that they lead to: a file for each package.
func declarations(m module) *txtar.Archive {
	r := recorder{module: m, files: map[string]*file{}}
	for _, path := range slices.Sorted(maps.Keys(m.own)) {
		p := m.own[path].Types
		for _, name := range p.Scope().Names() {
			if o := p.Scope().Lookup(name); importable(p) && o.Exported() {
				r.add(o)
			}
		}
	}
	archive := &txtar.Archive{Comment: []byte("The exported Go names of a release, written by tools/api. Do not edit.\n")}
	for _, path := range slices.Sorted(maps.Keys(r.files)) {
		archive.Files = append(archive.Files, txtar.File{Name: path, Data: r.files[path].text()})
	}
	return archive
}

type recorder struct {
	module module
	files  map[string]*file // by import path
}

// add declares o if it is the module's, and all that its type mentions.
func (r recorder) add(o types.Object) {
	if o.Pkg() == nil || r.module.own[o.Pkg().Path()] == nil {
		return
	}
	f := r.files[o.Pkg().Path()]
	if f == nil {
		f = &file{pkg: o.Pkg(), imports: map[string]string{}, declared: map[string]string{}}
		r.files[o.Pkg().Path()] = f
	}
	if _, ok := f.declared[o.Name()]; ok {
		return
	}
	f.declared[o.Name()] = "" // a type may mention itself
	text := func(t types.Type) string {
		r.follow(t)
		return madeUpName.ReplaceAllString(types.TypeString(t, f.qualify), "")
	}
	var line string
	switch o := o.(type) {
	case *types.Const:
		value := o.Val().ExactString()
		if basic, ok := o.Type().(*types.Basic); !ok || basic.Info()&types.IsUntyped == 0 {
			value = text(o.Type()) + "(" + fraction(o.Val()) + ")"
		} else if basic.Kind() == types.UntypedFloat {
			value = "1.0 * " + value
		} else if basic.Kind() == types.UntypedRune {
			value = `'\x00' + ` + value
		}
		line = fmt.Sprintf("const %s = %s\n", o.Name(), value)
	case *types.Var:
		line = fmt.Sprintf("var %s %s\n", o.Name(), text(o.Type()))
	case *types.Func:
		line = fmt.Sprintf("func %s%s\n", o.Name(), strings.TrimPrefix(text(o.Type()), "func"))
	case *types.TypeName:
		line = r.typeDeclaration(o, text)
	}
	f.declared[o.Name()] = line
}

// fraction is a constant as Go source: 1/2 would be a division of integers.
func fraction(v constant.Value) string {
	if v.Kind() == constant.Float {
		return "1.0 * " + v.ExactString()
	}
	return v.ExactString()
}

// typeDeclaration is a type with its fields and methods.
func (r recorder) typeDeclaration(o *types.TypeName, text func(types.Type) string) string {
	if alias, ok := o.Type().(*types.Alias); ok {
		return fmt.Sprintf("type %s = %s\n", text(alias), text(alias.Rhs()))
	}
	named := o.Type().(*types.Named)
	for p := range named.TypeParams().TypeParams() {
		r.follow(p.Constraint())
	}
	var b strings.Builder
	if s, ok := named.Underlying().(*types.Struct); ok {
		fmt.Fprintf(&b, "type %s struct {\n", text(named))
		for field := range s.Fields() {
			if field.Embedded() {
				fmt.Fprintf(&b, "\t%s\n", text(field.Type()))
			} else if field.Exported() {
				fmt.Fprintf(&b, "\t%s %s\n", field.Name(), text(field.Type()))
			}
		}
		if !types.Comparable(s) {
			b.WriteString("\t_ func()\n")
		}
		b.WriteString("}\n")
	} else {
		fmt.Fprintf(&b, "type %s %s\n", text(named), text(named.Underlying()))
	}
	// The methods of a proto's messages follow from their fields, and would be most of the record.
	if r.module.inMessages(o) {
		return b.String()
	}
	for method := range named.Methods() {
		if s := method.Signature(); method.Exported() {
			fmt.Fprintf(&b, "func (%s) %s%s\n", text(s.Recv().Type()), method.Name(), strings.TrimPrefix(text(s), "func"))
		}
	}
	return b.String()
}

// follow adds the named types that t mentions.
func (r recorder) follow(t types.Type) {
	switch t := t.(type) {
	case interface {
		Obj() *types.TypeName
		TypeArgs() *types.TypeList
	}: // a named type or an alias
		r.add(t.Obj())
		for argument := range t.TypeArgs().Types() {
			r.follow(argument)
		}
	case *types.Map:
		r.follow(t.Key())
		r.follow(t.Elem())
	case interface{ Elem() types.Type }:
		r.follow(t.Elem())
	case *types.Struct:
		for field := range t.Fields() {
			r.follow(field.Type())
		}
	case *types.Signature:
		for p := range t.TypeParams().TypeParams() {
			r.follow(p.Constraint())
		}
		r.follow(t.Params())
		r.follow(t.Results())
	case *types.Tuple:
		for v := range t.Variables() {
			r.follow(v.Type())
		}
	case *types.Interface:
		for method := range t.ExplicitMethods() {
			r.follow(method.Type())
		}
		for embedded := range t.EmbeddedTypes() {
			r.follow(embedded)
		}
	case *types.Union:
		for term := range t.Terms() {
			r.follow(term.Type())
		}
	}
}

// A file is the record of one package.
type file struct {
	pkg      *types.Package
	imports  map[string]string // import paths by their names here
	declared map[string]string // declarations by name
}

// qualify imports p, under a name that is free.
func (f *file) qualify(p *types.Package) string {
	if p.Path() == f.pkg.Path() {
		return ""
	}
	name := p.Name()
	for f.imports[name] != "" && f.imports[name] != p.Path() || f.pkg.Scope().Lookup(name) != nil {
		name += "_"
	}
	f.imports[name] = p.Path()
	return name
}

func (f *file) text() []byte {
	text := fmt.Appendf(nil, "package %s\n", f.pkg.Name())
	for _, name := range slices.Sorted(maps.Keys(f.imports)) {
		text = fmt.Appendf(text, "import %s %q\n", name, f.imports[name])
	}
	for _, name := range slices.Sorted(maps.Keys(f.declared)) {
		text = append(text, f.declared[name]...)
	}
	return text
}
