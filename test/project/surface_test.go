package project

import (
	"bytes"
	"flag"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"goosefs/internal/conf"
	_ "goosefs/internal/wire/pb"
	"goosefs/roles"

	"github.com/urfave/cli/v2"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

var surfaceOut = flag.String("surface", "", "write this program's surface to the file: the record of a release")

// releasedSurface is the record of the newest release.
const releasedSurface = "test/released/testdata/25fc2cf/surface.txt"

// TestReleasedSurface keeps the promise to programs that use goosefs: the commands, flags and properties of the newest release, and
// the calls of GooseFS's official clients, are there still.
func TestReleasedSurface(t *testing.T) {
	atRoot(t)
	now := surface()
	if *surfaceOut != "" {
		if err := os.WriteFile(*surfaceOut, []byte(strings.Join(now, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(releasedSurface)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(string(bytes.TrimSpace(text)), "\n")
	if len(lines) < 1000 {
		t.Errorf("%s has %d lines only: it is not whole", releasedSurface, len(lines))
	}
	for _, line := range lines {
		if _, found := slices.BinarySearch(now, line); !found {
			t.Errorf("%s: missing: %s\nPrograms and people use it. Bring it back, if need be as an alias.", releasedSurface, line)
		}
	}
}

// surface is what others rely on, one line each, sorted.
func surface() []string {
	var lines []string
	app := roles.NewApp(testBuild(), nil, nil, nil, nil)
	for _, c := range app.Commands {
		lines = append(lines, commandSurface("goosefs", c)...)
	}
	for _, p := range conf.Table() {
		for _, name := range append([]string{p.Name}, p.Aliases...) {
			lines = append(lines, "property "+name)
		}
		if p.Env != "" {
			lines = append(lines, "variable "+p.Env)
		}
	}
	protoregistry.GlobalFiles.RangeFiles(func(f protoreflect.FileDescriptor) bool {
		if strings.HasPrefix(string(f.Package()), "com.qcloud.cos.goosefs.") {
			lines = append(lines, protoSurface(f)...)
		}
		return true
	})
	slices.Sort(lines)
	return slices.Compact(lines)
}

// commandSurface is a command by each of its names, with its flags and the commands below it.
func commandSurface(above string, c *cli.Command) []string {
	var lines []string
	for _, name := range c.Names() {
		path := above + " " + name
		lines = append(lines, "command "+path)
		for _, f := range c.Flags {
			for _, flag := range f.Names() {
				lines = append(lines, "flag "+path+" "+flag)
			}
		}
		for _, sub := range c.Subcommands {
			lines = append(lines, commandSurface(path, sub)...)
		}
	}
	return lines
}

// protoSurface is the calls and fields of a proto file, as they travel.
func protoSurface(f protoreflect.FileDescriptor) []string {
	var lines []string
	for s := range each(f.Services()) {
		for m := range each(s.Methods()) {
			lines = append(lines, "call /"+string(s.FullName())+"/"+string(m.Name())+" "+string(m.Input().FullName())+" "+string(m.Output().FullName()))
		}
	}
	var messages func(protoreflect.MessageDescriptors)
	messages = func(all protoreflect.MessageDescriptors) {
		for m := range each(all) {
			for field := range each(m.Fields()) {
				lines = append(lines, "field "+string(field.FullName())+" "+field.Cardinality().String()+" "+field.Kind().String()+" "+strconv.Itoa(int(field.Number())))
			}
			messages(m.Messages())
		}
	}
	messages(f.Messages())
	for e := range each(f.Enums()) {
		for v := range each(e.Values()) {
			lines = append(lines, "value "+string(v.FullName())+" "+strconv.Itoa(int(v.Number())))
		}
	}
	return lines
}

// each ranges over the descriptors of a list.
func each[D any](list interface {
	Len() int
	Get(int) D
}) func(func(D) bool) {
	return func(yield func(D) bool) {
		for i := range list.Len() {
			if !yield(list.Get(i)) {
				return
			}
		}
	}
}
