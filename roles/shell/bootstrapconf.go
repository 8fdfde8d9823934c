package shell

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"goosefs/internal/conf"
)

const masterHostname = "goosefs.master.hostname"

func bootstrapConfVerb() verb {
	return verb{
		name: "bootstrapConf", args: "<master hostname>",
		summary: "write a properties file that names the master, if there is none",
		about: "The file is " + conf.SiteFile + " in goosefs.conf.dir. If it exists, the property is added, unless it is there. " +
			"goosefs systemd render writes the files of a whole cluster.",
		examples: []string{"goosefs bootstrapConf master-1"},
		min:      1, max: 1,
		run: func(_ context.Context, s *session) error {
			host := s.arg(0)
			if host == "" || strings.ContainsAny(host, " \t\r\n:/=\\") {
				return usagef("%q is not a host name", host)
			}
			c, err := s.conf()
			if err != nil {
				return err
			}
			path := filepath.Join(c.String("goosefs.conf.dir"), conf.SiteFile)
			text, err := os.ReadFile(path)
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
			pairs, parsed := conf.ParseProperties(path, text)
			if parsed != nil {
				return parsed
			}
			for _, p := range pairs {
				switch {
				case p.Key != masterHostname:
				case p.Value == host:
					return s.printf("%s already has %s=%s\n", path, p.Key, p.Value)
				default:
					return &exit{code: exitFailure, text: path + " has " + p.Key + "=" + p.Value + " already, and was not changed: edit it"}
				}
			}
			if err := appendProperty(path, text, masterHostname+"="+host); err != nil {
				return err
			}
			return s.printf("%s has %s=%s\n", path, masterHostname, host)
		},
	}
}

// appendProperty adds a line to a file whose content is text.
func appendProperty(path string, text []byte, line string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	if len(text) > 0 && text[len(text)-1] != '\n' {
		line = "\n" + line
	}
	_, err = f.WriteString(line + "\n")
	return errors.Join(err, f.Close())
}
