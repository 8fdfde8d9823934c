// Package manifest reads the YAML that describes a cluster: a Dataset, which says
// what to cache, and a GooseFSRuntime, which says with what.
//
//	apiVersion: data.fluid.io/v1alpha1      apiVersion: data.fluid.io/v1alpha1
//	kind: Dataset                           kind: GooseFSRuntime
//	metadata:                               metadata:
//	  name: hbase                             name: hbase
//	spec:                                   spec:
//	  mounts:                                 replicas: 3
//	    - mountPoint: https://…/stable/       tieredstore:
//	      name: hbase                           levels:
//	                                              - mediumtype: HDD
//	                                                path: /mnt/disk1
//	                                                quota: 2G
//	                                                high: "0.8"
//	                                                low: "0.7"
//	                                          master:
//	                                            replicas: 3
//
// These are the kinds of Fluid v1.0.8, so that a file written for Kubernetes works
// on bare hosts. Every field of theirs has one of three fates:
//
//   - it is honoured: it ends up in the plain structs of this package;
//   - it means nothing without Kubernetes (images, affinities, …): it is named in
//     the one [Warning] about all such fields;
//   - it is refused, with file, line, column, field, value and what to write
//     instead: an [*Error]. So is every field that the kinds do not have, as it
//     would silently do nothing.
//
// All problems of a file are reported at once. One thing differs from Kubernetes:
// sizes count in 1024s, so that a quota of 2G is 2 GiB.
//
// A Secret of Kubernetes among the documents gives the values that encryptOptions refer to.
//
// [ReadPaths] finds the documents in files, folders and standard input, and [Bind]
// joins the Dataset and the Runtime of the same name. [RootProperties] and [TierProperties]
// translate them into properties. [ParseBucketVolume] reads the other way to ask for
// a dataset: a PersistentVolume that names a bucket.
package manifest

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/conf"
)

// APIVersion is the only version of the two kinds.
const APIVersion = "data.fluid.io/v1alpha1"

// A Dataset says what is cached.
type Dataset struct {
	Name      string
	Namespace string // "default" when the file names none

	Mounts []Mount // at least one, no two at the same path

	// AccessModes are Kubernetes's words for who writes; [ReadOnlyMany] when the
	// file has none.
	AccessModes []string

	// Owner is who files appear to belong to, nil for whom the masters say.
	Owner *Owner
}

// ReadOnly says whether the file system is mounted read-only.
func (d Dataset) ReadOnly() bool {
	for _, mode := range d.AccessModes {
		if mode == readOnlyMany {
			return true
		}
	}
	return false
}

const readOnlyMany = "ReadOnlyMany"

// Owner is a user and a group.
type Owner struct {
	UID, GID    int
	User, Group string
}

// A Mount is one place of data, and where it appears.
type Mount struct {
	MountPoint string // a URI; whether anything can read its scheme is not known here
	Name       string
	Path       string // as written; see AlluxioPath
	ReadOnly   bool
	Shared     bool

	// Options are those of the mount over the shared ones of the Dataset. They
	// may hold secrets: show ShownOptions.
	Options map[string]string
	Secrets []string // the options whose values were in a Secret, sorted

	refs []secretRef // options whose values Bind has to find
}

// AlluxioPath is where the mount appears in the namespace: its path, if it has
// one, else its name below the root.
func (m Mount) AlluxioPath() string {
	if m.Path != "" {
		return path.Clean(m.Path)
	}
	return "/" + m.Name
}

// ShownOptions are the options with secrets masked, for people and logs.
func (m Mount) ShownOptions() map[string]string {
	shown := make(map[string]string, len(m.Options))
	for k, v := range m.Options {
		shown[k] = conf.Entry{Name: k, Value: v, Secret: conf.IsSecret(k) || slices.Contains(m.Secrets, k)}.Shown()
	}
	return shown
}

// A Runtime says which processes make up the cluster.
type Runtime struct {
	Name      string
	Namespace string // "default" when the file names none
	Replicas  int    // workers, at least 1

	Master Master
	Worker Worker
	Fuse   Fuse
	Proxy  Proxy

	// Levels are the tiers of every worker, the fastest first; at least one, no
	// two of one medium.
	Levels []Level

	// Properties are for all processes. Those of a kind of process win
	// over them. The -D pairs of jvmOptions are among them.
	Properties map[string]string
}

// Master is what the masters have in common.
type Master struct {
	Replicas int // a positive odd number
	Process
}

// Worker is what the workers have in common.
type Worker struct{ Process }

// Proxy is what the S3 proxies have in common: spec.apiGateway.
type Proxy struct {
	Enabled bool
	Process
}

// Fuse is what the mounts have in common.
type Fuse struct {
	// Args are the arguments of GooseFS's mount program.
	Args []string
	Process
}

// MountOptions are the options in Args, as after -o of mount: those of each
// --fuse-opts=a,b=c.
func (f Fuse) MountOptions() []string {
	var options []string
	for _, arg := range f.Args {
		list, ok := strings.CutPrefix(arg, "--fuse-opts=")
		if !ok {
			continue
		}
		for _, o := range strings.Split(list, ",") {
			if o = strings.TrimSpace(o); o != "" {
				options = append(options, o)
			}
		}
	}
	return options
}

// Process is what any process may be given.
type Process struct {
	Properties map[string]string
	Env        map[string]string // environment variables
}

// A Level is one tier.
type Level struct {
	MediumType string   // MEM, SSD or HDD
	Paths      []string // absolute; no folder is used twice
	Quotas     []int64  // bytes, one for each path
	High, Low  float64  // watermarks: above High, bytes leave until Low is reached; equal ones free no more than is needed
	Line       int      // where the level stands in its file, 0 for a default one
}

// DefaultRuntime is for a Dataset that has none: three masters, and three workers
// with 2 GiB each.
func DefaultRuntime(name string) Runtime {
	return Runtime{
		Name: name, Namespace: defaultNamespace, Replicas: 3, Master: Master{Replicas: 3},
		Levels: []Level{{MediumType: "HDD", Paths: []string{"/mnt/disk1"}, Quotas: []int64{2 << 30}, High: 0.8, Low: 0.7}},
	}
}

// defaultLevel is for a Runtime that has none, and is that of Fluid's chart.
func defaultLevel() Level {
	return Level{MediumType: "MEM", Paths: []string{"/dev/shm"}, Quotas: []int64{1 << 30}, High: defaultHigh, Low: defaultLow}
}

const (
	defaultHigh = 0.95
	defaultLow  = 0.7
)

// An Error is one thing in a manifest that is refused. It unwraps to
// syscall.EINVAL.
type Error struct {
	File   string
	Line   int    // 0 when the error is about the whole file
	Column int    // 0 when unknown
	Field  string // as in spec.mounts[0].name; "" when the error is about no field
	Value  string // as written; "" when it says nothing, or may be secret
	Reason string // what is wrong, and what to write instead
}

func (e *Error) Error() string {
	parts := []string{place(e.File, e.Line, e.Column)}
	for _, s := range []string{e.Field, e.Value, e.Reason} {
		if s != "" {
			parts = append(parts, s)
		}
	}
	return strings.Join(parts, ": ")
}

// Unwrap makes every refused manifest an EINVAL.
func (e *Error) Unwrap() error { return syscall.EINVAL }

// A Warning is something to tell the user once.
type Warning struct {
	File string // "" when the warning is about several places
	Line int
	Text string
}

func (w Warning) String() string {
	if w.File == "" {
		return w.Text
	}
	return place(w.File, w.Line, 0) + ": " + w.Text
}

func place(file string, line, column int) string {
	switch {
	case line == 0:
		return file
	case column == 0:
		return fmt.Sprintf("%s:%d", file, line)
	}
	return fmt.Sprintf("%s:%d:%d", file, line, column)
}

// short quotes a value for a message, cut where it grows long.
func short(value string) string {
	if r := []rune(value); len(r) > 60 {
		value = string(r[:60]) + "…"
	}
	return fmt.Sprintf("%q", value)
}
