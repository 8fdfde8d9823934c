package conf

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// Input is where Load looks. The zero value reads the environment of this
// process and the usual files.
type Input struct {
	// Args are the -D options of the command line as key=value, a leading -D
	// is allowed. Later ones win. A [Flag] is written --name=value.
	Args []string

	// Env is asked for environment variables. Default: os.Getenv.
	Env func(name string) string

	// defined says whether a variable exists, even if it is empty. Only the environment of this process tells that.
	defined func(name string) bool

	// Role decides which GOOSEFS_…_JAVA_OPTS count, see the Role constants.
	Role Role

	// ConfDir, if given, holds the properties file, and no other is looked for.
	ConfDir string

	// EtcDir is the last folder searched. Default: /etc/goosefs.
	EtcDir string

	// Detected overrides only the defaults.
	Detected Detected
}

// Detected holds properties that a process has found out by itself.
type Detected struct {
	Origin     string // for messages
	Properties map[string]string
}

// Role is the kind of process that configuration is loaded for.
type Role string

// The roles, and with each the variables whose -D pairs it takes after those of
// GOOSEFS_JAVA_OPTS.
const (
	RoleMaster Role = "master" // GOOSEFS_MASTER_JAVA_OPTS
	RoleWorker Role = "worker" // GOOSEFS_WORKER_JAVA_OPTS
	RoleProxy  Role = "proxy"  // GOOSEFS_PROXY_JAVA_OPTS
	RoleFuse   Role = "fuse"   // GOOSEFS_CLIENT_JAVA_OPTS, GOOSEFS_FUSE_JAVA_OPTS
	RoleUser   Role = "user"   // GOOSEFS_CLIENT_JAVA_OPTS, GOOSEFS_USER_JAVA_OPTS
)

// optionVariables lists the variables with -D pairs, the strongest last.
func (r Role) optionVariables() []string {
	common := "GOOSEFS_JAVA_OPTS"
	switch r {
	case "":
		return []string{common}
	case RoleFuse, RoleUser:
		return []string{common, "GOOSEFS_CLIENT_JAVA_OPTS", "GOOSEFS_" + strings.ToUpper(string(r)) + "_JAVA_OPTS"}
	}
	return []string{common, "GOOSEFS_" + strings.ToUpper(strings.ReplaceAll(string(r), "-", "_")) + "_JAVA_OPTS"}
}

// setting is a value as somebody wrote it.
type setting struct {
	key    string // as written: may be an alias
	raw    string // references not expanded
	origin string // for messages: file:line, variable, "command line"
	source string // for getConf --source
	order  int    // position among all that was written, for messages
}

// Load gathers the values of all places, expands and checks them. All bad values
// are reported together, joined. Warnings are valid even with an error.
func Load(in Input) (*Conf, []Warning, error) {
	in.defined = func(name string) bool { return in.Env(name) != "" }
	if in.Env == nil {
		in.Env = os.Getenv
		in.defined = func(name string) bool {
			_, ok := os.LookupEnv(name)
			return ok
		}
	}
	if in.EtcDir == "" {
		in.EtcDir = "/etc/goosefs"
	}
	s := newSchema(Table())
	path, filePairs, err := readSite(in)
	if err != nil {
		return nil, nil, err
	}
	warnings := append(duplicates(s, path, filePairs), exposed(s, path, filePairs)...)
	written, err := gather(in, s, path, filePairs)
	if err != nil {
		return nil, warnings, err
	}
	set := merge(s, written)
	warnings = append(warnings, inspect(s, set)...)

	c := &Conf{schema: s, file: path, searched: folders(candidates(in)), env: in.Env, set: set, values: map[string]string{}, broken: map[string]error{}}
	c.role, c.chosen = in.Role, candidates(in)[0].named != "" || in.Env("GOOSEFS_CONF_DIR") != ""
	c.adaptDefaults()
	if err := c.expandAll(); err != nil {
		return nil, warnings, err
	}
	if err := errors.Join(c.checkValues(), c.checkTogether()); err != nil {
		return nil, warnings, err
	}
	for _, p := range c.tierValueProblems() {
		warnings = append(warnings, Warning{p.Source, p.Key, p.Text + "; " + p.Remedy})
	}
	return c, warnings, nil
}

// Defaults returns the values of the table alone: no file, variable or argument is
// read.
func Defaults() *Conf {
	c := &Conf{schema: newSchema(Table()), env: func(string) string { return "" }, values: map[string]string{}, broken: map[string]error{}}
	must(c, c.expandAll())
	return c
}

// commandLine is the origin of what was given with -D.
const commandLine = "command line"

// gather lists every setting there is, weakest first.
func gather(in Input, s *schema, path string, filePairs []Pair) ([]setting, error) {
	var list, options, typed []setting
	for _, name := range sortedKeys(in.Detected.Properties) {
		list = append(list, setting{key: name, raw: in.Detected.Properties[name], origin: in.Detected.Origin, source: "DETECTED (" + in.Detected.Origin + ")"})
	}
	for _, p := range filePairs {
		list = append(list, setting{key: p.Key, raw: p.Value, origin: at(path, p.Line), source: "SITE_PROPERTY (" + path + ")"})
	}
	for _, name := range s.names {
		if p := s.byName[name]; p.Env != "" && in.defined(p.Env) {
			list = append(list, setting{key: name, raw: in.Env(p.Env), origin: p.Env, source: "ENVIRONMENT (" + p.Env + ")"})
		}
	}
	for _, variable := range in.Role.optionVariables() {
		for _, p := range SplitJavaOpts(in.Env(variable)) {
			options = append(options, setting{key: p.Key, raw: p.Value, origin: variable, source: "SYSTEM_PROPERTY (" + variable + ")"})
		}
	}
	for _, arg := range in.Args {
		if strings.HasPrefix(arg, "--") {
			continue
		}
		p := splitPair(strings.TrimPrefix(arg, "-D"))
		typed = append(typed, setting{key: p.Key, raw: p.Value, origin: commandLine, source: "SYSTEM_PROPERTY (" + commandLine + ")"})
	}
	variables, flags, err := flagSettings(in, slices.Concat(list, options, typed))
	list = slices.Concat(list, variables, options, flags, typed)
	// A reference to nothing but undefined variables is no value either; it
	// must not hide what a weaker place says. A security setting stays, to be checked.
	return slices.DeleteFunc(list, func(w setting) bool {
		env := environment{get: in.Env}
		text, ok := env.expand(w.raw, nil)
		return w.key == "" || ok && strings.TrimSpace(text) == "" && !s.concernsSecurity(w.key)
	}), err
}

// merge keeps the strongest setting of each property, under its full name.
func merge(s *schema, written []setting) map[string]setting {
	set := make(map[string]setting, len(written))
	for i, w := range written {
		w.order = i
		name := w.key
		if p, ok := s.find(w.key); ok {
			name = p.Name
		}
		set[name] = w
	}
	return set
}

// duplicates warns of keys that one file holds twice.
func duplicates(s *schema, path string, pairs []Pair) []Warning {
	var warnings []Warning
	first := map[string]int{}
	for _, p := range pairs {
		name := p.Key
		if known, ok := s.find(name); ok {
			name = known.Name
		}
		if line, ok := first[name]; ok {
			warnings = append(warnings, Warning{at(path, p.Line), p.Key, fmt.Sprintf("already set in line %d; this later one counts", line)})
		}
		first[name] = p.Line
	}
	return warnings
}

// inspect warns of names that look like slips, and once of all properties that
// are ignored.
func inspect(s *schema, set map[string]setting) []Warning {
	var warnings []Warning
	var ignored, foreign []string
	for _, name := range inOrder(set) {
		if s.checkName(name) != nil { // an error
			continue
		}
		p, known := s.find(name)
		if known && p.Ignored != "" {
			ignored = append(ignored, set[name].key)
		}
		if text := s.slip(name, p, known); text != "" {
			warnings = append(warnings, Warning{set[name].origin, name, text})
		} else if s.foreign(name) {
			foreign = append(foreign, name)
		}
	}
	slices.Sort(ignored)
	if len(ignored) > 0 {
		warnings = append(warnings, Warning{Text: "GooseFS properties without effect here (docs/reference/properties.md says why): " + strings.Join(ignored, ", ")})
	}
	slices.Sort(foreign)
	if len(foreign) > 0 {
		warnings = append(warnings, Warning{Text: ForeignWarning(foreign)})
	}
	return warnings
}

// slip says why a name looks mistyped, "" when it does not. Families other than
// goosefs (fs.cosn, aws, java, …) are free, and so are names that fit a template
// with free text, unless they nearly are a name of the table.
func (s *schema) slip(name string, p Property, known bool) string {
	if known && p.filler == "" {
		return ""
	}
	near := s.nearest(gooseName(name))
	switch {
	case known && near == "":
		return ""
	case known:
		return "passed on as it is; did you mean " + near + "?"
	case near != "":
		return "no such property; did you mean " + near + "?"
	case strings.HasPrefix(name, "goosefs."):
		return "no such property; it has no effect"
	}
	return ""
}

// inOrder lists the names in the order in which people wrote them.
func inOrder(set map[string]setting) []string {
	return slices.SortedFunc(maps.Keys(set), func(a, b string) int { return set[a].order - set[b].order })
}

func sortedKeys[V any](m map[string]V) []string {
	return slices.Sorted(maps.Keys(m))
}

// SiteFile is the name of the properties file in a configuration folder.
const SiteFile = "goosefs-site.properties"

// maxFile is the size of the largest properties file that is read.
const maxFile = 1 << 20

// candidate is a place where the properties file may be.
type candidate struct {
	path string
	// named is what the user set to name this very file; then it has to exist.
	named string
}

// candidates lists the places in the order in which they are tried.
func candidates(in Input) []candidate {
	if in.ConfDir != "" {
		return []candidate{{filepath.Join(in.ConfDir, SiteFile), "the chosen configuration folder"}}
	}
	if files := flagValues(in.Args, "config"); len(files) > 0 && files[len(files)-1] != "" {
		return []candidate{{files[len(files)-1], "--config"}}
	}
	var list []candidate
	if f := in.Env("GOOSEFS_CONFIG_FILE"); f != "" {
		list = append(list, candidate{f, "GOOSEFS_CONFIG_FILE"})
	}
	if d := in.Env("GOOSEFS_CONF_DIR"); d != "" {
		list = append(list, candidate{path: filepath.Join(d, SiteFile)})
	}
	if d := in.Env("GOOSEFS_HOME"); d != "" {
		list = append(list, candidate{path: filepath.Join(d, "conf", SiteFile)})
	}
	if d := in.Env("HOME"); d != "" {
		list = append(list, candidate{path: filepath.Join(d, ".goosefs", SiteFile)})
	}
	return append(list, candidate{path: filepath.Join(in.EtcDir, SiteFile)})
}

// folders lists where the candidates lie.
func folders(list []candidate) []string {
	var dirs []string
	for _, c := range list {
		dirs = append(dirs, filepath.Dir(c.path))
	}
	return dirs
}

// readSite returns the pairs of the first properties file that exists, and its
// name, "" when there is none. A file that exists and cannot be read is an
// error: the next one in the order might be an old one.
func readSite(in Input) (path string, pairs []Pair, err error) {
	for _, c := range candidates(in) {
		data, err := readLimited(c.path)
		switch {
		case err == nil:
			pairs, err := ParseProperties(c.path, data)
			return c.path, pairs, err
		case isMissing(err) && c.named == "":
			continue
		case isMissing(err):
			reason := "no such file, though " + c.named + " names it; make it (it may be empty) or correct the name"
			return "", nil, &Error{Source: c.path, Reason: reason, errno: syscall.ENOENT}
		}
		return "", nil, err
	}
	return "", nil, nil
}

// exposed warns of a file that holds a secret and that everybody can read.
func exposed(s *schema, path string, pairs []Pair) []Warning {
	info, err := os.Stat(path)
	if err != nil || info.Mode().Perm()&0o004 == 0 {
		return nil
	}
	for _, p := range pairs {
		if p.Value != "" && s.secret(p.Key) {
			return []Warning{{at(path, p.Line), p.Key, "a secret in a file that everybody can read; run: chmod 600 " + path}}
		}
	}
	return nil
}

// isMissing includes a path that leads through a file, as in /etc/passwd/conf.
func isMissing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

func readLimited(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if err == nil && len(data) > maxFile {
		err = &fs.PathError{Op: "read properties", Path: path, Err: syscall.EFBIG}
	}
	return data, err
}

// Reload is what is in force in a running process that has read its configuration again: of what was read, the properties that
// can change in a running process, see [Property.Live], and of the rest what was in force before.
func (c *Conf) Reload(read *Conf) *Conf {
	now := *c
	now.file, now.set, now.values = read.file, maps.Clone(c.set), maps.Clone(c.values)
	if now.set == nil {
		now.set = map[string]setting{}
	}
	sameFolders := slices.Equal(c.tierFolders(), read.tierFolders())
	for _, name := range c.names(read) {
		if c.schema.live(name) && (sameFolders || !isQuota(name)) {
			replace(now.set, read.set, name)
			replace(now.values, read.values, name)
		}
	}
	return &now
}

// IsLive says whether a running process takes over a change of a property when it reads its configuration again.
func IsLive(name string) bool { return newSchema(Table()).live(name) }

// Changes lists the properties that processes of a role read and that newer gives another value, sorted by name.
func (c *Conf) Changes(newer *Conf, role Role) (changed []Entry) {
	for _, name := range c.names(newer) {
		old, _ := c.Lookup(name)
		e, known := newer.Lookup(name)
		if !known { // it is not set any more, and not in the table
			e = Entry{Name: name, Secret: old.Secret}
		}
		if old.Value != e.Value && c.schema.reads(role, name) {
			changed = append(changed, e)
		}
	}
	return changed
}

// names are the properties that either configuration has a value of, sorted.
func (c *Conf) names(other *Conf) []string {
	all := maps.Clone(c.values)
	maps.Copy(all, other.values)
	return sortedKeys(all)
}

func replace[V any](in, from map[string]V, name string) {
	if v, ok := from[name]; ok {
		in[name] = v
	} else {
		delete(in, name)
	}
}

// tierFolders are the folders of all tiers in their order.
func (c *Conf) tierFolders() (paths []string) {
	tiers, _ := c.Tiers()
	for _, t := range tiers {
		for _, d := range t.Dirs {
			paths = append(paths, d.Path)
		}
	}
	return paths
}

// isQuota tells the properties that list a value for each folder of a tier.
func isQuota(name string) bool {
	return strings.HasSuffix(name, ".dirs.quota") || name == "goosefs.worker.ramdisk.size"
}

// live says whether a running process takes over a change of the property.
func (s *schema) live(name string) bool {
	p, known := s.find(name)
	return known && p.Live || !known && isStoreOption(name)
}

// reads says whether processes of a role look at the property.
func (s *schema) reads(role Role, name string) bool {
	p, known := s.find(name)
	switch {
	case !known:
		return isStoreOption(name) && role == RoleMaster
	case p.Ignored != "":
		return false
	case p.Scope == Master:
		return role == RoleMaster
	case p.Scope == Worker:
		return role == RoleWorker
	case p.Scope == Client:
		return role != RoleMaster
	}
	return true
}

// isStoreOption tells the properties of Hadoop and Amazon, which are passed on to under file systems though the table lacks them.
func isStoreOption(name string) bool {
	return strings.HasPrefix(name, "fs.") || strings.HasPrefix(name, "aws.")
}
