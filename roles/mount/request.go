// Package mount is goosefs mount, umount and fuse.
//
// goosefs fuse mounts a directory of a cluster (fuse.go). Its process only holds the connection to the kernel, and starts a child that
// serves, so that the mount outlives a crash or an upgrade (holder.go).
//
// goosefs mount parses a [Request], takes a [Folder] for its cache and state, and has a [Server] run a private cluster there beside such a
// holder, usually in the background. goosefs umount waits until that server has stored its pending changes.
package mount

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"goosefs/fuse"
	"goosefs/internal/conf"
	"goosefs/internal/host"
	"goosefs/internal/proc"
	"goosefs/internal/secrets"
	"goosefs/ufs"
	"goosefs/ufs/frozen"

	"golang.org/x/sys/unix"
)

const (
	// DefaultRefresh is the longest time until a change in the source shows.
	DefaultRefresh = time.Minute
	// AtOnce is the Refresh with which each lookup and listing asks the source, while that answers. It is the default with write_through.
	AtOnce = time.Millisecond
	// Never is the Refresh of a source that does not change.
	Never time.Duration = -1

	leastSize = 16 << 20
)

// Request says what to mount, where, and how.
type Request struct {
	Source, Point string
	Cache         string            // the folder below which the mount has its own; empty: the user's default
	Temporary     bool              // goosefs has chosen Cache, in a place that may end with the job, the container or the host
	Size          int64             // of the cache; 0: see [Folder.Size]
	Refresh       time.Duration     // see [DefaultRefresh]
	Snapshot      string            // its name; empty: the source as it is
	At            time.Time         // in the past of a bucket; zero: the source as it is
	NoImage       bool              // a snapshot is mounted through FUSE in any case
	Writable      bool              // what Fuse comes to
	Fuse          []string          // options of the mount, one each
	Options       map[string]string // of the source
	Properties    []string          // -Dkey=value
	Master        Master            // of the job, on its other hosts
}

// Parse reads the options of a mount: lists as typed after -o, of which later ones win. sloppy ignores unknown ones.
func Parse(source, point string, lists, properties []string, sloppy bool) (Request, error) {
	r := Request{Source: source, Point: point, Refresh: DefaultRefresh, Options: map[string]string{}, Properties: slices.Clone(properties)}
	if source == "" || point == "" {
		return r, errors.New("source and mount point must not be empty")
	}
	if strings.Contains(point, "://") {
		return r, errors.New("write the source first, then the mount point; goosefs fs mount, which mounts into a cluster's namespace, has the other order")
	}
	_, _, cluster := r.Cluster()
	given := map[string]bool{}
	for _, list := range lists {
		for _, option := range split(list) {
			name, value, _ := strings.Cut(option, "=")
			given[name] = true
			if err := r.set(name, value, cluster); err != nil && !(sloppy && err == errUnknown) {
				return r, fmt.Errorf("option %s: %w", name, err)
			}
		}
	}
	o, _, err := fuse.Options{Raw: r.Fuse}.WithDefaults()
	if r.Writable = o.Writable; err == nil && r.Writable && r.Frozen() {
		err = errors.New("a snapshot cannot be written; leave out rw")
	}
	if r.Writable && given["write_through"] && !given["refresh"] {
		r.Refresh = AtOnce
	}
	if r.Snapshot != "" && !r.At.IsZero() {
		err = errors.New("a snapshot has its own time; leave out either snapshot or at")
	}
	return r, err
}

var errUnknown = errors.New("there is no such option; goosefs mount --help lists them")

func (r *Request) set(name, value string, cluster bool) (err error) {
	if options, short, err := ufs.ExpandShortOptions(r.Source, name, value); short {
		maps.Copy(r.Options, options)
		return err
	}
	switch {
	case forOthers(name):
	case name == "write_through" && value != "":
		return errors.New("takes no value")
	case name == "write_through":
		r.Properties = append(r.Properties, "-Dgoosefs.user.file.writetype.default=CACHE_THROUGH")
		r.Fuse = slices.Insert(r.Fuse, 0, "rw") // an ro in any place wins
	case cluster && (name == "size" || name == "refresh"):
		return errors.New("a cluster has its own setting for that; leave it out")
	case name == "snapshot":
		r.Snapshot = value
		_, err = frozen.SnapshotPath(value)
	case name == "at" && cluster:
		return errors.New("in a cluster, run goosefs snapshot create --at, and mount that with --snapshot")
	case name == "at":
		r.At, err = conf.ParseInstant(value, time.Now())
	case name == "no_image":
		r.NoImage = true
	case name == "cache":
		r.Cache = value
	case name == "size":
		if r.Size, err = conf.ParseSize(value); err == nil && r.Size < leastSize {
			err = fmt.Errorf("%s is too small; write at least %s, with a unit, such as 100G", value, conf.FormatSize(leastSize))
		}
	case name == "refresh" && value == "never":
		r.Refresh = Never
	case name == "refresh":
		if r.Refresh, err = time.ParseDuration(value); err != nil || r.Refresh < 0 {
			err = fmt.Errorf("%q is no time span; write one such as 10s or 1h, or never", value)
		}
	case name == "remount":
		return errors.New("a mount cannot be changed; unmount it, and mount again")
	case strings.HasPrefix(name, "goosefs.") && !strings.HasPrefix(name, "goosefs.underfs."), cluster && strings.Contains(name, "."):
		r.Properties = append(r.Properties, "-D"+name+"="+value)
	case strings.Contains(name, "."):
		r.Options[name] = value
	default:
		option := strings.TrimSuffix(Escape(name+"="+value), "=")
		_, ignored, err := fuse.ParseOptions(option)
		if len(ignored) > 0 {
			return errUnknown
		}
		r.Fuse = append(r.Fuse, option)
		return errors.Unwrap(err) // the caller names the option
	}
	return err
}

// forOthers says whether an option of fstab is for mount(8) and systemd, or asks for what makes no difference here.
func forOthers(name string) bool {
	return strings.HasPrefix(strings.ToLower(name), "x-") || slices.Contains(strings.Fields(
		"defaults auto noauto nofail _netdev user nouser users owner group comment dev suid async atime relatime nodiratime lazytime"), name)
}

// split splits at commas without a backslash before them.
func split(list string) (options []string) {
	var one []byte
	for i := 0; i <= len(list); i++ {
		switch {
		case i == len(list) || list[i] == ',':
			if len(one) > 0 {
				options = append(options, string(one))
			}
			one = nil
		case list[i] == '\\' && i+1 < len(list):
			i++
			fallthrough
		default:
			one = append(one, list[i])
		}
	}
	return options
}

// Escape makes one option of a text that may have commas.
func Escape(option string) string { return strings.NewReplacer(`\`, `\\`, `,`, `\,`).Replace(option) }

// Shown is the source as everybody may see it.
func (r Request) Shown() string { return secrets.MaskURI(r.Source) }

// Frozen reports whether the mount shows a snapshot or the past, and not the source as it is.
func (r Request) Frozen() bool { return r.Snapshot != "" || !r.At.IsZero() }

// Cluster reads a source that is a directory of a cluster: goosefs://m1:9200,m2:9200/path. Without masters the configured ones count.
func (r Request) Cluster() (masters, path string, ok bool) {
	rest, ok := strings.CutPrefix(r.Source, "goosefs://")
	masters, path, _ = strings.Cut(rest, "/")
	return masters, "/" + path, ok
}

// Names of links to the program, by which mount(8) and umount(8) call it.
const (
	MountHelper   = "mount.goosefs"
	UnmountHelper = "umount.fuse.goosefs-fuse" // after the type in /proc/mounts
)

// HelperArguments turns the arguments of a helper into those of goosefs mount or goosefs umount. mount(8) and umount(8) write:
//
//	mount.goosefs SOURCE DIR [-sfnv] [-N namespace] [-o options] [-t type]
//	umount.fuse.goosefs-fuse DIR [-flnrv] [-N namespace] [-t type]
func HelperArguments(helper string, args []string) ([]string, error) {
	command, long := "mount", map[rune]string{'s': "--sloppy", 'f': "--fake", 'n': "", 'v': "", 'h': "--help"}
	if helper == UnmountHelper {
		command, long = "umount", map[rune]string{'l': "--lazy", 'f': "--force", 'n': "", 'r': "", 'v': "", 'h': "--help"}
	}
	flags, words := []string{command}, []string{"--"}
	for i := 0; i < len(args); i++ {
		switch arg := args[i]; {
		case arg == "-o" && i+1 < len(args):
			i++
			flags = append(flags, "-o", args[i])
		case arg == "-t" && i+1 < len(args):
			i++
		case strings.HasPrefix(arg, "--"):
			flags = append(flags, arg)
		case strings.HasPrefix(arg, "-"):
			for _, letter := range arg[1:] {
				flag, known := long[letter]
				if !known {
					return nil, fmt.Errorf("%s: -%c is not supported; see goosefs %s --help", helper, letter, command)
				}
				if flag != "" {
					flags = append(flags, flag)
				}
			}
		default:
			words = append(words, arg)
		}
	}
	return append(flags, words...), nil
}

// Absolute is the request with paths that mean the same in any working directory. It also makes those of the environment absolute that
// name files with credentials, and sets HOME, which systemd does not.
func (r Request) Absolute() (Request, error) {
	if me, err := user.Current(); err == nil && os.Getenv("HOME") == "" {
		os.Setenv("HOME", me.HomeDir)
	}
	var failed error
	abs := func(path string) string {
		full, err := expandHome(path)
		if err == nil {
			full, err = filepath.Abs(full)
		}
		if err != nil {
			failed = fmt.Errorf("%s: %w", path, err)
		}
		return full
	}
	if r.Cache == "" {
		if r.Cache, failed = defaultCache(); failed != nil {
			return r, failed
		}
		r.Temporary = isTemporary(r.Cache)
	}
	r.Cache = abs(r.Cache)
	point, err := ResolvePoint(abs(r.Point))
	if err != nil {
		return r, err
	}
	r.Point = point
	if !strings.Contains(r.Source, "://") {
		folder := abs(r.Source)
		_, err := os.Stat(folder)
		switch {
		case err != nil && strings.Contains(r.Source, ":"):
			return r, fmt.Errorf("%s is neither a folder nor a URI, such as s3://bucket/prefix or http://host/path", r.Shown())
		case os.IsNotExist(err) && !strings.ContainsAny(r.Source[:1], "/.~"):
			return r, &NoFolderError{Name: r.Source}
		}
		r.Source = folder
	}
	for name, value := range r.Options {
		if strings.HasSuffix(name, ".file") && value != "" {
			r.Options[name] = abs(value)
		}
	}
	for _, name := range []string{"AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE", "AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
		"AWS_CA_BUNDLE", "SSL_CERT_FILE", "GOOGLE_APPLICATION_CREDENTIALS", "TKE_WEB_IDENTITY_TOKEN_FILE",
		"AZURE_FEDERATED_TOKEN_FILE", "AZURE_CLIENT_CERTIFICATE_PATH", "AZURE_CONFIG_DIR",
		"HF_HOME", "HF_TOKEN_PATH", "HADOOP_CONF_DIR", "GOOSEFS_CONF_DIR", "GOOSEFS_CONFIG_FILE", "GOOSEFS_HOME"} {
		if value := os.Getenv(name); value != "" {
			os.Setenv(name, abs(value))
		}
	}
	return r, failed
}

// ResolvePoint returns a mount point as the table of mounts has it. A descriptor stays as it is, and is checked.
func ResolvePoint(point string) (string, error) {
	if fd, handed := fuse.Descriptor(point); handed {
		return point, fuse.CheckDescriptor(fd)
	}
	point, err := filepath.Abs(point)
	return proc.ResolvePoint(point), err
}

// NoFolderError is about a source without a scheme that is no folder. Other programs take such a name for a bucket.
type NoFolderError struct{ Name string }

func (e *NoFolderError) Error() string {
	return fmt.Sprintf("cannot mount %s: no such file or directory; for a bucket, write s3://%[1]s or cosn://%[1]s", e.Name)
}

// expandHome replaces a leading ~ or ~user. Shells leave it as it is in --cache=~/dir, in -o and in /etc/fstab.
func expandHome(path string) (string, error) {
	first, rest, _ := strings.Cut(path, "/")
	name, ok := strings.CutPrefix(first, "~")
	if !ok {
		return path, nil
	}
	if name == "" {
		home, err := os.UserHomeDir()
		return filepath.Join(home, rest), err
	}
	owner, err := user.Lookup(name)
	if err != nil {
		return "", fmt.Errorf("%w; for a folder of that name, write ./%s", err, path)
	}
	return filepath.Join(owner.HomeDir, rest), nil
}

// defaultCache is the same for root at a terminal and at boot.
func defaultCache() (string, error) {
	if os.Geteuid() == 0 {
		return "/var/cache/goosefs", nil
	}
	dir, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("%w; name a folder by --cache", err)
	}
	return filepath.Join(dir, "goosefs"), nil
}

// isTemporary reports whether a folder, which need not exist, is among the temporary files, in memory, or in the top layer of a container.
func isTemporary(dir string) bool {
	dir = proc.ResolvePoint(dir)
	for _, temporary := range []string{"/tmp", os.TempDir(), os.Getenv("SLURM_TMPDIR")} {
		if temporary != "" && strings.HasPrefix(dir, proc.ResolvePoint(temporary)+"/") {
			return true
		}
	}
	var s unix.Statfs_t
	for unix.Statfs(dir, &s) != nil && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
	}
	return s.Type == unix.OVERLAYFS_SUPER_MAGIC || host.InMemory(dir)
}
