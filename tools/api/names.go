package main

import (
	"go/types"

	"golang.org/x/tools/go/types/typeutil"
)

// names returns the names that other modules can use, except those that no record has: the methods of a proto's messages.
func (m module) names() map[string]bool {
	all := map[string]bool{}
	for _, p := range m.own {
		if !importable(p.Types) {
			continue
		}
		for name, o := range namesOf(p.Types) {
			if _, isFunc := o.(*types.Func); !isFunc || !m.inMessages(o) {
				all[name] = true
			}
		}
	}
	return all
}

// namesOf returns the exported names of a package as "PATH: Name", and the fields and methods of its exported types as "PATH: Type.Name".
// Promoted ones count, and so do those of the type behind an alias.
func namesOf(p *types.Package) map[string]types.Object {
	all := map[string]types.Object{}
	for _, name := range p.Scope().Names() {
		o := p.Scope().Lookup(name)
		if !o.Exported() {
			continue
		}
		all[p.Path()+": "+name] = o
		if _, ok := o.(*types.TypeName); !ok {
			continue
		}
		members := fieldsOf(o.Type(), map[*types.Struct]bool{})
		for _, method := range typeutil.IntuitiveMethodSet(o.Type(), nil) {
			members = append(members, method.Obj())
		}
		for _, member := range members {
			if member.Exported() {
				all[p.Path()+": "+name+"."+member.Name()] = member
			}
		}
	}
	return all
}

// fieldsOf returns the fields of a struct, and of the structs that it embeds.
func fieldsOf(t types.Type, seen map[*types.Struct]bool) (fields []types.Object) {
	if pointer, ok := t.Underlying().(*types.Pointer); ok {
		t = pointer.Elem()
	}
	s, ok := t.Underlying().(*types.Struct)
	if !ok || seen[s] {
		return nil
	}
	seen[s] = true
	for field := range s.Fields() {
		fields = append(fields, field)
		if field.Embedded() {
			fields = append(fields, fieldsOf(field.Type(), seen)...)
		}
	}
	return fields
}
