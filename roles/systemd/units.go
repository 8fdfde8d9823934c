// Package systemd writes what systemd needs to run a cluster: units, and for each host of a cluster a folder to install.
package systemd

import (
	"embed"
	"io/fs"
	"strings"
	"text/template"
)

//go:embed units
var unitFiles embed.FS

// Names of the units.
const (
	masterUnit  = "goosefs-master.service"
	workerUnit  = "goosefs-worker.service"
	proxyUnit   = "goosefs-proxy.service"
	fuseUnit    = "goosefs-fuse@.service"
	datasetUnit = "goosefs-dataset.service"
)

// unit is the text of a unit. program is the path of goosefs, and arguments are more ones for it.
func unit(name, program string, arguments ...string) (string, error) {
	files, err := fs.Sub(unitFiles, "units")
	if err != nil {
		return "", err
	}
	t, err := template.ParseFS(files, "sandbox", name)
	if err != nil {
		return "", err
	}
	data := struct{ Program, Arguments string }{Program: program}
	for _, a := range arguments {
		data.Arguments += " " + a
	}
	var text strings.Builder
	err = t.ExecuteTemplate(&text, name, data)
	return text.String(), err
}
