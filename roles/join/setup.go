package join

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"goosefs/fuse"
	"goosefs/internal/conf"
	"goosefs/internal/proc"
	"goosefs/roles/master/offline"
	"goosefs/roles/systemd/units"
)

// Properties that join looks at.
const (
	workProperty      = "goosefs.work.dir"
	journalProperty   = "goosefs.master.journal.folder"
	metastoreProperty = "goosefs.master.metastore.dir"
	workerProperty    = "goosefs.worker.data.folder"
	masterProperty    = "goosefs.master.hostname"
	keyProperty       = "goosefs.master.secrets.key.file"
	modeProperty      = "goosefs.security.tls.mode"
	folderProperty    = "goosefs.security.tls.folder"
	tokenProperty     = "goosefs.security.token.file"
	tierPrefix        = "goosefs.worker.tieredstore."
)

// request is the command line.
type request struct {
	properties, mounts, options []string
	backup, key                 string // the files of --restore and --secrets-key
}

// record is what join keeps beside the properties.
type record struct {
	Master  bool     `json:"master,omitempty"`
	Worker  bool     `json:"worker,omitempty"`
	Mount   string   `json:"mount,omitempty"`
	Options []string `json:"options,omitempty"`

	Started map[string]string `json:"started,omitempty"` // by unit, the fingerprint with which join last started it
}

// readRecord returns nil for a host that has not joined.
func readRecord() (*record, error) {
	text, err := os.ReadFile(recordPath)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	r := &record{}
	if err == nil {
		err = json.Unmarshal(text, r)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", recordPath, err)
	}
	return r, nil
}

func (r record) write() error {
	text, err := json.MarshalIndent(r, "", "  ")
	if err == nil {
		_, err = put(recordPath, append(text, '\n'), 0o644, units.Owner{})
	}
	return err
}

// roles are those of the record, in the order in which they start.
func (r record) roles() (roles []conf.Role) {
	if r.Master {
		roles = append(roles, conf.RoleMaster)
	}
	if r.Worker {
		roles = append(roles, conf.RoleWorker)
	}
	if r.Mount != "" {
		roles = append(roles, conf.RoleFuse)
	}
	return roles
}

// unit is the name of a role's unit.
func (r record) unit(role conf.Role) string {
	return map[conf.Role]string{conf.RoleMaster: units.Master, conf.RoleWorker: units.Worker, conf.RoleFuse: units.Mount(r.Mount)}[role]
}

// setup is what a host is to run.
type setup struct {
	record
	site       site
	properties map[string]string // for join's block of the file
	tokenFile  string
	typedMode  string          // of TLS, if -D has chosen one or the stored setup is kept
	backup     string          // to restore, which is never stored
	journal    offline.Journal // of its master, once that is checked
}

// load returns the configuration that the user's lines and args give a role. It ignores the caller's environment, as units do.
func (s site) load(role conf.Role, args []string) (*conf.Conf, []conf.Warning, error) {
	return conf.Load(conf.Input{
		Args: args, Role: role, EtcDir: os.DevNull, Detected: conf.Detected{Origin: sitePath, Properties: byName(s.pairs)},
		Env: func(string) string { return "" },
	})
}

func asArguments(properties map[string]string) (args []string) {
	for name, value := range properties {
		args = append(args, name+"="+value)
	}
	return args
}

// conf returns the configuration that a role will have. more overrides it.
func (s *setup) conf(role conf.Role, more ...string) (*conf.Conf, error) {
	c, _, err := s.site.load(role, append(asArguments(s.properties), more...))
	return c, err
}

// expandHome expands the ~ that shells leave in the middle of a word.
func expandHome(args []string) []string {
	home := os.Getenv("HOME")
	args = slices.Clone(args)
	for i, arg := range args {
		if home != "" && strings.HasPrefix(arg, "--") {
			args[i] = strings.NewReplacer(":~/", ":"+home+"/", "=~/", "="+home+"/").Replace(arg)
		}
	}
	return args
}

// newSetup decides what the host runs. before is nil for a host that has not joined.
func (h *localHost) newSetup(r request, file site, before *record) (*setup, error) {
	s := &setup{site: file, properties: map[string]string{}, backup: r.backup}
	var args []string
	for _, arg := range expandHome(r.properties) {
		if key, path, _ := strings.Cut(strings.TrimPrefix(arg, "-D"), "="); fullName(key) == restoreProperty {
			s.backup = cmp.Or(s.backup, path)
		} else if path, ok := strings.CutPrefix(arg, "--token-file="); !ok {
			args = append(args, arg)
		} else if s.tokenFile = path; path == "" {
			return nil, errors.New("--token-file: the value is empty")
		}
	}
	if r.key != "" && s.backup == "" {
		return nil, errors.New("--secrets-key needs --restore")
	}
	if len(args)+len(r.mounts)+len(r.options) == 0 && before != nil {
		s.record = *before
		maps.Copy(s.properties, file.stored)
		delete(s.properties, restoreProperty) // stored by release 0.6
		if s.tokenFile == "" {
			s.typedMode = strings.ToUpper(s.properties[modeProperty])
		}
		return s, nil
	}
	if !slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "--masters=") }) {
		return nil, errors.New("name all masters, as in --masters m1,m2,m3. The flags describe the whole host: those of an earlier join are not added")
	}
	if err := s.takeMount(r); err != nil {
		return nil, err
	}
	c, warnings, err := file.load(conf.RoleMaster, args)
	if err != nil {
		return nil, err
	}
	for _, w := range warnings {
		h.say("warning: %s", w)
	}
	self, err := h.FindSelf(c)
	if err != nil {
		return nil, err
	}
	s.Master = self != ""
	if err := h.checkNames(c, s.Master, before != nil && before.Master); err != nil {
		return nil, err
	}
	s.Worker = slices.ContainsFunc(c.All(), func(e conf.Entry) bool {
		return isTyped(e) && strings.HasPrefix(e.Name, tierPrefix) && strings.HasSuffix(e.Name, ".dirs.path")
	})
	if len(s.roles()) == 0 {
		return nil, errors.New("this host would run nothing: none of --masters is its name or resolves to one of its addresses, and there is no --tier or --mount")
	}
	for _, role := range s.roles() {
		if err := s.takeProperties(role, args); err != nil {
			return nil, err
		}
	}
	if s.Master {
		s.properties[masterProperty] = self
	}
	s.typedMode = strings.ToUpper(s.properties[modeProperty])
	return s, nil
}

func isTyped(e conf.Entry) bool { return strings.HasPrefix(e.Source, "SYSTEM_PROPERTY") }

func (s *setup) takeMount(r request) error {
	switch {
	case len(r.mounts) > 1:
		return errors.New("give --mount once; mount more with goosefs fuse, or a line in /etc/fstab")
	case len(r.mounts) == 0 && len(r.options) > 0:
		return errors.New("-o needs --mount")
	case len(r.mounts) == 0:
		return nil
	}
	point, err := filepath.Abs(r.mounts[0])
	if err != nil || r.mounts[0] == "" || point == "/" {
		return fmt.Errorf("--mount %q: write a folder such as /mnt/goosefs", r.mounts[0])
	}
	if _, _, err := (fuse.Options{Raw: r.options}).WithDefaults(); err != nil {
		return err
	}
	s.Mount, s.Options = proc.ResolvePoint(point), r.options
	return nil
}

// takeProperties stores what was typed for a role, and the folders that it has found outside its work folder.
func (s *setup) takeProperties(role conf.Role, args []string) error {
	c, _, err := s.site.load(role, args)
	if err != nil {
		return err
	}
	for _, e := range c.All() {
		switch {
		case !isTyped(e):
		case e.Name == tokenProperty:
			return errors.New("give the token's file as --token-file")
		case e.Shown() != e.Value:
			return fmt.Errorf("%s is a secret, and everybody can read %s: give it to goosefs fs mount, or put it into master.env and worker.env beside that file", e.Name, sitePath)
		default:
			s.properties[e.Name] = e.Value
		}
	}
	work := stateDir
	if c.Set(workProperty) || c.Set("goosefs.home") {
		work = c.String(workProperty)
	}
	if !c.Set(workProperty) {
		s.properties[workProperty] = work
	}
	for name, usual := range map[string]string{journalProperty: "journal", metastoreProperty: "metastore", workerProperty: "worker", folderProperty: "tls"} {
		if _, err := os.Stat(c.String(name)); err == nil && !c.Set(name) && c.String(name) != filepath.Join(work, usual) {
			s.properties[name] = c.String(name)
		}
	}
	if backups := "goosefs.master.backup.directory"; role == conf.RoleMaster && !c.Set(backups) {
		s.properties[backups] = filepath.Join(work, "backups")
	}
	return nil
}

// stateFolder is the folder without which a role would start anew; empty if it has none.
func stateFolder(c *conf.Conf, role conf.Role) string {
	return map[conf.Role]string{conf.RoleMaster: filepath.Clean(c.String(journalProperty)), conf.RoleWorker: filepath.Clean(c.String(workerProperty))}[role]
}

// check refuses a setup whose units could not run, or that would abandon what the host has.
func (s *setup) check(before *record) error {
	if before != nil && before.Master && !s.Master {
		return errors.New("this host is a master, and is not in the new list: run goosefs leave first, or correct --masters")
	}
	if _, err := os.Stat("/dev/fuse"); s.Mount != "" && err != nil {
		return errors.New("--mount needs /dev/fuse: run modprobe fuse")
	}
	if err := s.checkMountPoint(before); err != nil {
		return err
	}
	for _, role := range s.roles() {
		c, err := s.conf(role)
		if err != nil {
			return err
		}
		folders, err := units.Folders(c, role)
		for _, f := range folders {
			err = cmp.Or(err, s.checkFolder(f))
		}
		if err != nil {
			return err
		}
		old, _, err := s.site.load(role, asArguments(s.site.stored))
		if err != nil || before == nil || !slices.Contains(before.roles(), role) {
			continue
		}
		was, is := stateFolder(old, role), stateFolder(c, role)
		if role == conf.RoleMaster && was == is {
			was, is = filepath.Clean(old.String(metastoreProperty)), filepath.Clean(c.String(metastoreProperty))
		}
		if _, err := os.Stat(was); err == nil && was != is {
			return fmt.Errorf("the %s has its state in %s, and would start anew in %s: give the same --dir as before, or stop it and move the folder", role, was, is)
		}
	}
	return nil
}

// checkFolder refuses a folder that the units' user could not use.
func (s *setup) checkFolder(f units.Folder) error {
	switch {
	case units.Below(f.Path, "/tmp", "/var/tmp"):
		return fmt.Errorf("%s: units have a private /tmp and /var/tmp, which they lose when they stop; choose another folder", f.Path)
	case s.Mount != "" && units.Below(f.Path, s.Mount):
		return fmt.Errorf("%s is below the mount point %s, which would hide it", f.Path, s.Mount)
	case os.Geteuid() != 0: // a dry run
		return nil
	}
	owner, err := units.LookupOwner(units.User)
	if err != nil {
		owner = units.Owner{UID: -1, GID: -1}
	}
	for above := filepath.Dir(f.Path); above != "/"; above = filepath.Dir(above) {
		if info, err := os.Stat(above); err == nil && !permits(info, owner, 0o1) && !s.takesOver(above) {
			return fmt.Errorf("the user %s cannot reach %s: run chmod o+x %s, or choose another folder", units.User, f.Path, above)
		}
	}
	_, foreign, err := f.Contents()
	if info, _ := os.Stat(f.Path); foreign && info != nil && !permits(info, owner, 0o3) {
		return fmt.Errorf("%s holds other files, so it is not given to the user %s: name a new folder in it, such as %s", f.Path, units.User, filepath.Join(f.Path, "goosefs"))
	}
	return err
}

// takesOver reports whether the units' user gets a folder that others are in.
func (s *setup) takesOver(dir string) bool {
	c, err := s.conf(conf.RoleUser)
	return err == nil && (dir == c.String(workProperty) || dir == c.String(workerProperty) || dir == formerWorkFolder(c))
}

// otherMasters returns the addresses for clients of all masters but this host's.
func (s *setup) otherMasters(c *conf.Conf) []string {
	return slices.DeleteFunc(slices.Clone(c.MasterAddresses()), func(addr string) bool { return s.Master && hostOf(addr) == c.String(masterProperty) })
}

// The lines between these two belong to join. All others are the user's.
const (
	blockBegin = "# BEGIN goosefs join, which rewrites these lines. Put your own above them."
	blockEnd   = "# END goosefs join"
	overridden = "# Replaced by goosefs join: "
)

// site is the properties file.
type site struct {
	lines  []string          // the user's, each with its line end
	pairs  []conf.Pair       // in those
	stored map[string]string // join's
}

func readSite() (site, error) {
	text, err := os.ReadFile(sitePath)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return site{}, err
	}
	return parseSite(text)
}

func parseSite(text []byte) (s site, err error) {
	if _, err := conf.ParseProperties(sitePath, text); err != nil { // with the file's own line numbers
		return s, err
	}
	var block strings.Builder
	inside := false
	for line := range strings.Lines(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(conf.DecodeText(text))) {
		switch trimmed := strings.TrimSpace(line); {
		case trimmed == blockBegin, trimmed == blockEnd:
			inside = trimmed == blockBegin
		case inside:
			block.WriteString(line)
		default:
			s.lines = append(s.lines, strings.TrimSuffix(line, "\n")+"\n")
		}
	}
	if inside {
		return s, errors.New(sitePath + " lacks the line \"" + blockEnd + "\": add it after the lines of goosefs join")
	}
	if s.pairs, err = conf.ParseProperties(sitePath, []byte(strings.Join(s.lines, ""))); err != nil {
		return s, err
	}
	stored, err := conf.ParseProperties(sitePath, []byte(block.String()))
	s.stored = byName(stored)
	return s, err
}

// byName returns properties by their full names.
func byName(pairs []conf.Pair) map[string]string {
	all := map[string]string{}
	for _, p := range pairs {
		all[fullName(p.Key)] = p.Value
	}
	return all
}

func fullName(key string) string {
	if p, ok := conf.Find(key); ok {
		return p.Name
	}
	return key
}

// with returns the file with these properties in join's block. The user's lines for them become comments.
func (s site) with(properties map[string]string) []byte {
	replaced := map[int]bool{}
	for _, p := range s.pairs {
		_, replaced[p.Line] = properties[fullName(p.Key)]
	}
	var text strings.Builder
	continues, comment := false, false
	for i, line := range s.lines {
		if !continues {
			comment = replaced[i+1]
		}
		if comment {
			text.WriteString(overridden)
		}
		text.WriteString(line)
		_, isPair := replaced[i+1]
		content := strings.TrimSuffix(line, "\n")
		continues = (isPair || continues) && (len(content)-len(strings.TrimRight(content, `\`)))%2 == 1
	}
	if len(properties) == 0 {
		return []byte(text.String())
	}
	if continues && !comment {
		text.WriteString("\n")
	}
	return []byte(text.String() + blockBegin + "\n" + string(conf.FormatProperties(properties)) + blockEnd + "\n")
}

// formerWorkFolder returns the folder above a worker's own, if that has nothing but what goosefs makes.
func formerWorkFolder(c *conf.Conf) string {
	own := filepath.Clean(c.String(workerProperty))
	entries, err := os.ReadDir(filepath.Dir(own))
	if err != nil || filepath.Base(filepath.Dir(own)) != "goosefs" || slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return !isState(e.Name()) }) {
		return ""
	}
	return filepath.Dir(own)
}

// openFormerWorkFolder lets owner pass through the [formerWorkFolder], if there is one.
func openFormerWorkFolder(c *conf.Conf, owner units.Owner) error {
	former := formerWorkFolder(c)
	if info, err := os.Stat(former); err == nil && !permits(info, owner, 0o1) {
		return os.Chmod(former, info.Mode()|0o011)
	}
	return nil
}
