package shell

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"time"

	"goosefs/internal/conf"
	"goosefs/roles/doctor"

	"github.com/urfave/cli/v2"
)

func collectInfoVerb() verb {
	return verb{
		name: "collectInfo", args: "[all|collectConfig|collectEnv|collectGooseFSInfo|collectLog|collectMetrics] <output directory>",
		summary: "write configuration, logs and reports to one archive, for somebody who looks for a fault",
		about: "Secret values are replaced by ******. The configuration and logs are those of this host and, of the processes that run, " +
			"what they tell. Of a log that is longer than 50 MB the end is taken.",
		examples: []string{"goosefs collectInfo /tmp", "goosefs collectInfo collectConfig /tmp"},
		min:      1, max: 2,
		run: func(ctx context.Context, s *session) error {
			part, dir := s.arg(0), s.arg(1)
			if dir == "" {
				part, dir = "all", part
			}
			parts := map[string]func(context.Context, *session, *archive) error{
				"collectConfig": collectConfig, "collectEnv": collectEnv, "collectGooseFSInfo": collectReports, "collectLog": collectLogs,
				"collectMetrics": collectMetrics,
			}
			one := parts[part]
			if one == nil && part != "all" {
				return usagef("invalid part %q; one of all, %s", part, strings.Join(slices.Sorted(maps.Keys(parts)), ", "))
			}
			return collectInto(ctx, s, "goosefs-info", dir, func(a *archive) error {
				if one != nil {
					return one(ctx, s, a)
				}
				for _, name := range slices.Sorted(maps.Keys(parts)) {
					if err := parts[name](ctx, s, a); err != nil {
						return err
					}
				}
				return nil
			})
		},
	}
}

func collectLogsVerb() verb {
	return verb{
		name: "collectLogs", args: "<output directory>",
		summary:  "write the logs of this host to one archive",
		about:    "Secret values are replaced by ******.",
		examples: []string{"goosefs collectLogs /tmp"},
		min:      1, max: 1,
		run: func(ctx context.Context, s *session) error {
			return collectInto(ctx, s, "goosefs-logs", s.arg(0), func(a *archive) error { return collectLogs(ctx, s, a) })
		},
	}
}

// archive is a compressed tar that holds no secrets.
type archive struct {
	tar    *tar.Writer
	prefix string
	now    time.Time
	redact *redactor
}

func (a *archive) add(name string, text string) error {
	h := &tar.Header{Name: a.prefix + "/" + name, Mode: 0o600, Size: int64(len(text)), ModTime: a.now, Format: tar.FormatPAX}
	if err := a.tar.WriteHeader(h); err != nil {
		return err
	}
	_, err := io.WriteString(a.tar, text)
	return err
}

// collectInto makes an archive, and leaves nothing of one that fails.
func collectInto(ctx context.Context, s *session, kind, dir string, fill func(*archive) error) (err error) {
	host, err := s.env.hostname()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	now := s.env.now()
	name := fmt.Sprintf("%s-%s-%s", kind, host, now.In(s.env.zone).Format("20060102-150405"))
	f, err := os.OpenFile(filepath.Join(dir, name+".tar.gz"), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() {
		if err = errors.Join(err, f.Close()); err != nil {
			os.Remove(f.Name())
			return
		}
		err = s.printf("%s\n", f.Name())
	}()
	packed := gzip.NewWriter(f)
	a := &archive{tar: tar.NewWriter(packed), prefix: name, now: now, redact: newRedactor(conf.IsSecret)}
	learnSecrets(s, a.redact)
	if err := fill(a); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return errors.Join(a.tar.Close(), packed.Close())
}

// mostConfig is how much of one file of the configuration is taken.
const mostConfig = 1 << 20

// learnSecrets tells the redactor the secrets of this host's configuration: logs may repeat them. What cannot be read has no effect
// on it, and is reported when it is collected.
func learnSecrets(s *session, r *redactor) {
	c, err := s.conf()
	if err != nil {
		return
	}
	for _, e := range c.All() {
		if e.Secret {
			r.Learn(e.Value)
		}
	}
	eachFile(confDir(c), mostConfig, func(name, text string) error {
		r.File(name, text)
		return nil
	})
}

// confDir is the folder of the properties file or, without one, the configured one.
func confDir(c *conf.Conf) string {
	if c.File() != "" {
		return filepath.Dir(c.File())
	}
	return c.String("goosefs.conf.dir")
}

// collectConfig takes the files of the configuration folder, and what processes were configured with.
func collectConfig(ctx context.Context, s *session, a *archive) error {
	c, err := s.conf()
	if err != nil {
		return a.add("config/error.txt", err.Error()+"\n")
	}
	if err := a.addFolder(confDir(c), "config", mostConfig, a.redact.File); err != nil {
		return err
	}
	var text strings.Builder
	for _, e := range c.All() {
		fmt.Fprintf(&text, "%s=%s (%s)\n", e.Name, e.Shown(), e.Source)
	}
	if err := a.add("config/getConf.txt", text.String()); err != nil {
		return err
	}
	return eachProcess(ctx, s, a, func(p doctor.Process) (string, string, error) {
		x, err := s.opened.Process(ctx, p.Address)
		var text strings.Builder
		for _, e := range x.GetProperties() {
			fmt.Fprintf(&text, "%s=%s (%s)\n", e.Name, e.Value, e.Source)
		}
		return "config/" + p.Kind + "-" + strings.ReplaceAll(p.Address, ":", "-") + ".txt", text.String(), err
	})
}

// eachProcess adds a file of each process that answers. A cluster that does not is no reason to have no archive.
func eachProcess(ctx context.Context, s *session, a *archive, file func(doctor.Process) (name, text string, err error)) error {
	c, err := s.cluster()
	var list []doctor.Process
	if err == nil {
		list, err = s.processes(ctx, c, "all")
	}
	if stops(err) {
		return err
	}
	for _, p := range list {
		name, text, failed := file(p)
		if failed != nil {
			err = errors.Join(err, failed)
			continue
		}
		if err := a.add(name, text); err != nil {
			return err
		}
	}
	if err != nil {
		fmt.Fprintln(s.errOut, "not all processes answer: "+safe(err))
	}
	return nil
}

// collectEnv takes what this host and those of the processes are like.
func collectEnv(ctx context.Context, s *session, a *archive) error {
	host, _ := s.env.hostname()
	if c, err := s.conf(); err == nil {
		text, err := json.MarshalIndent(s.env.host(ctx, c, host), "", "  ")
		if err == nil {
			err = a.add("env/"+host+".json", string(text)+"\n")
		}
		if err != nil {
			return err
		}
	}
	return eachProcess(ctx, s, a, func(p doctor.Process) (string, string, error) {
		x, err := s.opened.Process(ctx, p.Address)
		return "env/" + p.Kind + "-" + strings.ReplaceAll(p.Address, ":", "-") + ".json", string(x.GetHost()) + "\n", err
	})
}

// collectReports takes what the masters say of the cluster.
func collectReports(ctx context.Context, s *session, a *archive) error {
	return addOutputs(ctx, s, a, "cluster", map[string]func(context.Context, *session) error{
		"report-summary.txt": func(ctx context.Context, s *session) error { return reportSummary(ctx, s, s.opened) },
		"doctor.txt":         runDoctorAll,
		"masters.txt":        masterInfoVerb().run,
		"mounts.txt": func(ctx context.Context, s *session) error {
			mounts, err := s.opened.Mounts(ctx)
			printMounts(s, mounts)
			return err
		},
	})
}

func collectMetrics(ctx context.Context, s *session, a *archive) error {
	return addOutputs(ctx, s, a, "metrics", map[string]func(context.Context, *session) error{
		"report-metrics.txt": func(ctx context.Context, s *session) error { return reportMetrics(ctx, s, s.opened) },
	})
}

// addOutputs adds what commands print. One that fails says why in its file.
func addOutputs(ctx context.Context, s *session, a *archive, folder string, commands map[string]func(context.Context, *session) error) error {
	if _, err := s.cluster(); err != nil {
		return a.add(folder+"/error.txt", err.Error()+"\n")
	}
	for _, name := range slices.Sorted(maps.Keys(commands)) {
		var text bytes.Buffer
		part := *s
		part.out, part.errOut, part.toPerson, part.watched, part.reported = bufio.NewWriter(&text), &text, false, false, nil
		err := commands[name](ctx, &part)
		part.out.Flush()
		if stops(err) && ctx.Err() != nil {
			return err
		}
		if err != nil && err.Error() != "" {
			fmt.Fprintln(&text, safe(err))
		}
		if err := a.add(folder+"/"+name, a.redact.Text(text.String())); err != nil {
			return err
		}
	}
	return nil
}

// mostLog is how much of one log is taken.
const mostLog = 50 << 20

// collectLogs takes the files in the folder for logs, and what units logged to the journal of systemd.
func collectLogs(ctx context.Context, s *session, a *archive) error {
	c, err := s.conf()
	if err != nil {
		return a.add("logs/error.txt", err.Error()+"\n")
	}
	if err := a.addFolder(c.String("goosefs.logs.dir"), "logs", mostLog, func(_, text string) string { return a.redact.Text(text) }); err != nil {
		return err
	}
	lines, err := s.env.journal(ctx)
	if err != nil {
		fmt.Fprintln(s.errOut, "cannot read the journal of systemd: "+safe(err))
	}
	if len(lines) == 0 {
		return ctx.Err()
	}
	return a.add("logs/journal.log", a.redact.Text(string(lines[max(0, len(lines)-mostLog):])))
}

// addFolder adds the regular files of a folder, of each the last bytes, as redact makes them.
func (a *archive) addFolder(dir, to string, most int64, redact func(name, text string) string) error {
	return eachFile(dir, most, func(name, text string) error { return a.add(to+"/"+name, redact(name, text)) })
}

// eachFile reads the regular files of a folder, of each the last bytes. A folder that does not exist has none.
func eachFile(dir string, most int64, do func(name, text string) error) error {
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case err != nil:
			return err
		case !d.Type().IsRegular(), slices.Contains([]string{".keytab", ".key", ".pem", ".p12", ".pfx", ".jks"}, filepath.Ext(path)): // a key is a secret as a whole
			return nil
		}
		text, err := lastOf(path, most)
		if err != nil {
			return err
		}
		below, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		return do(filepath.ToSlash(below), text)
	})
}

// lastOf reads the last bytes of a file.
func lastOf(path string, most int64) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	info, err := f.Stat()
	if err == nil && info.Size() > most {
		_, err = f.Seek(-most, io.SeekEnd)
	}
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(io.LimitReader(f, most))
	return string(text), err
}

func versionVerb() verb {
	return verb{
		name: "version", args: "[-r [length]]",
		summary: "print the versions of this program and of the GooseFS that it is compatible with",
		about: "Clients and reports of the cluster show the version of GooseFS. With -r only that is printed, and the source revision: scripts\n" +
			"made for GooseFS read it. The formats are those of what masters and workers store.",
		examples: []string{"goosefs version", "goosefs version -r 8"},
		flags: func() []cli.Flag {
			return []cli.Flag{
				toggle("r", "print the version of GooseFS and the source revision: all of it, or its first characters"),
				toggle("revision", "the same as -r"),
				jsonFlag(),
			}
		},
		max: 1,
		run: func(_ context.Context, s *session) error {
			built := s.env.built()
			if s.wantsJSON() {
				return s.json(map[string]any{"release": s.env.release, "goosefs": s.env.version, "commit": built.revision, "date": built.date, "modified": built.modified, "formats": s.env.formats})
			}
			if !s.flags.Bool("r") && !s.flags.Bool("revision") {
				if s.arg(0) != "" {
					return usagef("Command version takes a length with -r only")
				}
				return s.printf("goosefs %s\n%scompatible with GooseFS %s\nformats: %s\n", s.env.release, built, s.env.version, s.env.formats)
			}
			revision := built.revision
			if s.arg(0) != "" {
				length, err := strconv.Atoi(s.arg(0))
				if err != nil || length < 1 {
					return usagef("invalid revision length %q; e.g. 8", s.arg(0))
				}
				revision = revision[:min(length, len(revision))]
			}
			if revision == "" {
				return s.printf("%s\n", s.env.version)
			}
			return s.printf("%s-%s\n", s.env.version, revision)
		},
	}
}

// sourceState is what the program was built from.
type sourceState struct {
	revision string // the commit; "" if unknown, as in a build from an archive
	date     string // of the commit
	modified bool   // by what is not committed
}

// String is a line about it, or nothing.
func (s sourceState) String() string {
	if s.revision == "" {
		return ""
	}
	line := "commit " + s.revision
	if s.modified {
		line += ", modified"
	}
	return strings.TrimSuffix(line+", "+s.date, ", ") + "\n"
}

// readSourceState reads what the Go toolchain stored in the program.
func readSourceState() (s sourceState) {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return s
	}
	for _, setting := range info.Settings {
		switch setting.Key {
		case "vcs.revision":
			s.revision = setting.Value
		case "vcs.time":
			s.date = setting.Value
		case "vcs.modified":
			s.modified = setting.Value == "true"
		}
	}
	return s
}
