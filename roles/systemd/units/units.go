// Package units generates the systemd units of goosefs, and prepares the folders that they write to. goosefs join, goosefs systemd and the
// packages all get their units from here.
package units

import (
	"embed"
	"fmt"
	"path"
	"strings"
	"text/template"
)

//go:embed templates
var templates embed.FS

// Names of the units.
const (
	Master  = "goosefs-master.service"
	Worker  = "goosefs-worker.service"
	Proxy   = "goosefs-proxy.service"
	Fuse    = "goosefs-fuse@.service"
	Guard   = "goosefs-guard@.service"
	Dataset = "goosefs-dataset.service"
)

// User runs all units but mounts.
const User = "goosefs"

// Options are what differs between hosts.
type Options struct {
	Program   string   // the path of goosefs
	Arguments []string // more of them, as the program gets them
	Writable  []string // folders that the sandbox must leave writable
}

// Text returns the text of a unit.
func Text(name string, o Options) (string, error) {
	if !path.IsAbs(o.Program) || strings.ContainsFunc(o.Program, func(r rune) bool { return r <= ' ' || strings.ContainsRune(`%$"'\`, r) }) {
		return "", fmt.Errorf("the path of the program, %q, must be absolute and have no blanks or quotes; write e.g. --program /usr/bin/goosefs", o.Program)
	}
	t, err := template.ParseFS(templates, "templates/sandbox", "templates/"+name)
	if err != nil {
		return "", err
	}
	data := struct {
		Program, Arguments string
		Writable           []string
	}{Program: o.Program}
	for _, a := range o.Arguments {
		data.Arguments += " " + quote(strings.ReplaceAll(a, "$", "$$"))
	}
	for _, dir := range o.Writable {
		data.Writable = append(data.Writable, quote("-"+dir))
	}
	var text strings.Builder
	err = t.ExecuteTemplate(&text, name, data)
	return text.String(), err
}

// quote makes a text one word of a unit's setting.
func quote(word string) string {
	escaped := strings.NewReplacer("%", "%%", `\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`).Replace(word)
	if word == "" || strings.ContainsAny(word, " \t\r\n\"'\\;") {
		return `"` + escaped + `"`
	}
	return escaped
}

// Mount returns the name of the unit that mounts at a path.
func Mount(point string) string { return instance(Fuse, point) }

// GuardOf returns the name of the unit that guards a mount point.
func GuardOf(point string) string { return instance(Guard, point) }

// instance escapes as systemd-escape --path does.
func instance(template, point string) string {
	var b strings.Builder
	for i, c := range []byte(strings.Trim(path.Clean(point), "/")) {
		switch {
		case c == '/':
			b.WriteByte('-')
		case c >= '0' && c <= '9', c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c == '_', c == ':', c == '.' && i > 0:
			b.WriteByte(c)
		default:
			fmt.Fprintf(&b, `\x%02x`, c)
		}
	}
	return strings.Replace(template, "@", "@"+b.String(), 1)
}
