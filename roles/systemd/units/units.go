// Package units generates the systemd units of goosefs, and prepares the folders that they write to. goosefs join, goosefs systemd and the
// packages all get their units from here.
package units

import (
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"text/template"

	"goosefs/internal/conf"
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

// Owner is the user of the units.
type Owner struct{ UID, GID int }

// LookupOwner finds a user by name.
func LookupOwner(name string) (Owner, error) {
	u, err := user.Lookup(name)
	if err != nil {
		return Owner{}, err
	}
	uid, badUser := strconv.Atoi(u.Uid)
	gid, badGroup := strconv.Atoi(u.Gid)
	return Owner{uid, gid}, errors.Join(badUser, badGroup)
}

// Folder is one that a process writes to.
type Folder struct {
	Path    string
	markers []string // a name that matches one of these patterns proves that goosefs has used the folder
	entries []string // the names that are goosefs's then; nil: all
}

// Folders returns those of a master or a worker. Of other roles it returns that of the certificates.
func Folders(c *conf.Conf, role conf.Role) (folders []Folder, err error) {
	cache := func(path string) Folder {
		return Folder{path, []string{"goosefs-worker.json"}, []string{"blocks", "quarantine", "aside", "catalog", "history", "lock", "goosefs-worker.json"}}
	}
	switch role {
	case conf.RoleMaster:
		folders = []Folder{
			{Path: c.String("goosefs.master.journal.folder"), markers: []string{"log-*", "LOCK", "SET-ASIDE-*", "RESTORE.gz", ".goosefs-join-*"}},
			{Path: c.String("goosefs.master.metastore.dir"), markers: []string{"metastore.db"}},
		}
		if logs := c.String("goosefs.logs.dir"); c.Bool("goosefs.master.audit.logging.enabled") {
			folders = append(folders, Folder{logs, []string{"master_audit.log"}, []string{"master_audit.log"}})
		}
	case conf.RoleWorker:
		folders = []Folder{
			{c.String("goosefs.worker.data.folder"), []string{"spool", "socket", "disks", "masters-*.json"}, []string{"socket", "disks"}},
			cache(c.String("goosefs.worker.spool.folder")),
		}
		var tiers []conf.Tier
		tiers, err = c.Tiers()
		for _, t := range tiers {
			for _, d := range t.Dirs {
				folders = append(folders, cache(d.Path))
			}
		}
	}
	// Only a folder with this name: any other is filled by somebody else.
	if tls := c.String("goosefs.security.tls.folder"); filepath.Base(tls) == "tls" && !Protected(tls) {
		folders = append(folders, Folder{Path: tls, markers: []string{"ca.crt", "secrets.key", "masters"}})
	}
	return slices.DeleteFunc(folders, func(f Folder) bool { return !filepath.IsAbs(f.Path) }), err
}

// Protected reports whether the sandbox of the units makes a path read-only, unless it is [Options.Writable].
func Protected(path string) bool {
	return Below(path, "/usr", "/boot", "/efi", "/etc", "/home", "/root", "/run/user")
}

// Below reports whether a path is one of the folders, or in one.
func Below(path string, folders ...string) bool {
	return slices.ContainsFunc(folders, func(dir string) bool { return strings.HasPrefix(filepath.Clean(path)+"/", dir+"/") })
}

// Contents reports whether goosefs has used the folder, and else whether it holds other files.
func (f Folder) Contents() (used, foreign bool, err error) {
	entries, err := os.ReadDir(f.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, false, nil
	}
	used, foreign = f.classify(entries)
	return used, foreign, err
}

func (f Folder) classify(entries []fs.DirEntry) (used, foreign bool) {
	for _, e := range entries {
		used = used || slices.ContainsFunc(f.markers, func(pattern string) bool {
			matches, _ := filepath.Match(pattern, e.Name())
			return matches
		})
		foreign = foreign || e.Name() != "lost+found"
	}
	return used, foreign && !used
}

// Prepare makes the folder for a user, or gives the user one that is empty or that goosefs has used as root. It leaves any other alone.
// It walks all of the folder only if thorough is set, or if something at its top is root's.
//
// The user could lead root astray by links. So root makes nothing below a folder of the user's, and follows no link from there on.
func (f Folder) Prepare(o Owner, thorough bool) error {
	root, err := f.open(o)
	if root == nil {
		return err
	}
	defer root.Close()
	entries, err := fs.ReadDir(root.FS(), ".")
	if err != nil {
		return err
	}
	used, foreign := f.classify(entries)
	if foreign {
		return nil
	}
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool {
		return e.Name() == "lost+found" || f.entries != nil && !slices.Contains(f.entries, e.Name())
	})
	for _, e := range entries {
		if info, err := root.Lstat(e.Name()); err == nil && (thorough || OwnerOf(info) == 0) {
			if err := give(root, e.Name(), o); err != nil {
				return fmt.Errorf("give %s to the units' user: %w", f.Path, err)
			}
		}
	}
	if info, err := root.Stat("."); err != nil || used && (OwnerOf(info) != 0 || info.Mode()&fs.ModeSticky != 0) { // such as /dev/shm
		return err
	}
	return root.Lchown(".", o.UID, o.GID)
}

// open opens the folder, and makes it unless the user can. It returns nil and no error if there is nothing to do.
func (f Folder) open(o Owner) (*os.Root, error) {
	path, users := filepath.Clean(f.Path), ""
	for above := filepath.Dir(path); above != "/"; above = filepath.Dir(above) {
		if info, err := os.Lstat(above); err == nil && OwnerOf(info) == o.UID && o.UID != 0 {
			users = above
		}
	}
	if users == "" {
		if info, err := os.Lstat(path); err == nil && OwnerOf(info) == o.UID && !info.IsDir() {
			return nil, nil
		}
		if err := os.MkdirAll(path, 0o755); err != nil {
			return nil, err
		}
		return os.OpenRoot(path)
	}
	if info, err := os.Lstat(users); err != nil || !info.IsDir() {
		return nil, err
	}
	top, err := os.OpenRoot(users)
	if err != nil {
		return nil, err
	}
	defer top.Close()
	root, _ := top.OpenRoot(strings.TrimPrefix(path, users+"/")) // it is missing, or a link that leads out
	return root, nil
}

// give hands over what root owns in a tree. The top goes last, so the next start completes a walk that was interrupted.
func give(root *os.Root, name string, o Owner) error {
	info, err := root.Lstat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if info.IsDir() {
		dir, err := root.OpenRoot(name)
		if err != nil {
			return err
		}
		defer dir.Close()
		entries, err := fs.ReadDir(dir.FS(), ".")
		for _, e := range entries {
			err = errors.Join(err, give(dir, e.Name(), o))
		}
		if err != nil {
			return err
		}
	}
	if OwnerOf(info) != 0 {
		return nil
	}
	return root.Lchown(name, o.UID, o.GID)
}

// OwnerOf returns the number of a file's owner.
func OwnerOf(info fs.FileInfo) int { return int(info.Sys().(*syscall.Stat_t).Uid) }
