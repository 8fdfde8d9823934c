package plan

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"goosefs/internal/conf"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// A Record is what the operator remembers of a runtime. It lies in the operator's namespace, where a tenant cannot edit it, and where it
// outlasts the tenant's namespace.
type Record struct {
	Volume    string            `json:"volume"`              // the name of the PersistentVolume
	HostPaths []string          `json:"hostPaths,omitempty"` // that the runtime has been given; it keeps them
	Bounds    map[string]string `json:"bounds,omitempty"`    // for each of these, the allowed folder that links must not leave
	Caches    []string          `json:"caches,omitempty"`    // folders of nodes below which its workers have had theirs
	Written   map[string]string `json:"written,omitempty"`   // the volumes of writable sources, by where the pods have them
	Journal   map[string]string `json:"journal,omitempty"`   // see [Cluster.JournalProperties]; set once the masters have served
	Durable   *Durable          `json:"durable,omitempty"`
	Isolated  bool              `json:"isolated,omitempty"` // see [Cluster.Isolated]
	TLS       string            `json:"tls,omitempty"`      // the mode that its pods were given last
	Restored  bool              `json:"restored,omitempty"` // it began with a dataRestoreLocation
}

const (
	// runtimeLabel has the UID of the runtime on objects outside its namespace.
	runtimeLabel = "goosefs.io/runtime"
	recordKey    = "record"
)

// installedIn is the operator's namespace.
func (o Options) installedIn() string { return cmp.Or(o.Namespace, "goosefs-system") }

// RecordMap is the ConfigMap that holds the record of a runtime.
func (o Options) RecordMap(runtime metav1.Object, r Record) *corev1.ConfigMap {
	text, _ := json.Marshal(r) // strings cannot fail
	return &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{
			Name: "runtime-" + string(runtime.GetUID()), Namespace: o.installedIn(),
			Labels: map[string]string{ManagedBy: operatorName, runtimeLabel: string(runtime.GetUID())},
		},
		Data: map[string]string{"runtime": runtime.GetNamespace() + "/" + runtime.GetName(), recordKey: string(text)},
	}
}

// RecordIn reads what [Options.RecordMap] wrote.
func RecordIn(m *corev1.ConfigMap, runtime metav1.Object) (r Record, err error) {
	if m.Labels[runtimeLabel] != string(runtime.GetUID()) || json.Unmarshal([]byte(m.Data[recordKey]), &r) != nil {
		return r, fmt.Errorf("ConfigMap %s in namespace %s is not the operator's record of this runtime, so it stays as it is: delete it", m.Name, m.Namespace)
	}
	return r, nil
}

// Recorded is the record with the folders that the cluster is about to get.
func (c Cluster) Recorded() Record {
	r := c.Record
	r.Durable, r.Isolated = cmp.Or(r.Durable, c.Durable), r.Isolated || c.Isolated
	r.TLS, r.Restored = c.TLSMode(), r.Restored || c.Restore != nil
	r.Bounds, r.Written = merged(r.Bounds), c.Native.written()
	for _, folder := range c.hostPaths() {
		if bound := c.boundOf(folder); bound != "" {
			r.Bounds[folder] = bound
		}
	}
	r.HostPaths, r.Caches = union(r.HostPaths, c.hostPaths()), union(r.Caches, c.caches())
	return r
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// JournalProperties are the settings by which the masters find their journal and each other.
func (c Cluster) JournalProperties() map[string]string {
	found := map[string]string{"goosefs.work.dir": workFolder, "goosefs.master.journal.folder": "", "goosefs.master.embedded.journal.port": fmt.Sprint(journalPort)}
	for name, standard := range found {
		found[name] = cmp.Or(c.masterProperty(name), standard)
	}
	for _, name := range []string{"GOOSEFS_CONFIG_FILE", "GOOSEFS_CONF_DIR"} {
		found["the masters' variable "+name] = c.Runtime.Master.Env[name]
	}
	found["the masters' volume at the journal"] = c.mountsAtJournal()
	return found
}

// masterProperty is the value that the runtime gives to a property of the masters, in any of its ways.
func (c Cluster) masterProperty(name string) string {
	in := func(variable string) (value string) {
		for _, p := range conf.SplitJavaOpts(c.Runtime.Master.Env[variable]) {
			if p.Key == name {
				value = p.Value
			}
		}
		return value
	}
	return cmp.Or(in("GOOSEFS_MASTER_JAVA_OPTS"), c.Runtime.Master.Properties[name], in("GOOSEFS_JAVA_OPTS"), c.Runtime.Properties[name])
}

// journalFolder is where the masters' containers have the journal.
func (c Cluster) journalFolder() string {
	const work = "${goosefs.work.dir}"
	return path.Clean(strings.Replace(cmp.Or(c.masterProperty("goosefs.master.journal.folder"), work+"/journal"), work, cmp.Or(c.masterProperty("goosefs.work.dir"), workFolder), 1))
}

// mountsAtJournal describes the runtime's volume mounts that hold the journal, or a part of it.
func (c Cluster) mountsAtJournal() string {
	var found []string
	journal := c.journalFolder()
	_, inWork := below(workFolder, journal)
	for _, m := range c.Pods.Master.VolumeMounts {
		at := path.Clean("/" + m.MountPath)
		_, above := below(at, journal)
		_, within := below(journal, at)
		if _, aboveWork := below(at, workFolder); !above && !within || aboveWork && inWork {
			continue
		}
		found = append(found, path.Join(sourceOf(m, c.Pods.Volumes), m.SubPath, m.SubPathExpr)+" at "+at)
	}
	slices.Sort(found)
	return strings.Join(found, ", ")
}

// CheckJournal refuses an edit after which the masters would start without their journal.
func (c Cluster) CheckJournal() error {
	now := c.JournalProperties()
	for _, name := range slices.Sorted(maps.Keys(c.Record.Journal)) {
		if was := c.Record.Journal[name]; was != now[name] {
			return fmt.Errorf("%s was %s, and with another value the masters would not find their journal or each other: take the edit back", name, cmp.Or(was, "not set"))
		}
	}
	return nil
}

// sourceOf says what the volume of a mount is, whatever its name. A claim template has only that.
func sourceOf(m corev1.VolumeMount, volumes []corev1.Volume) string {
	for _, v := range volumes {
		switch {
		case v.Name != m.Name:
		case v.HostPath != nil:
			return "the folder " + cleanPath(v)
		case v.PersistentVolumeClaim != nil:
			return "the claim " + v.PersistentVolumeClaim.ClaimName
		case v.EmptyDir != nil:
			return "an emptyDir"
		default:
			text, _ := json.Marshal(v.VolumeSource) // it was read from JSON
			return string(text)
		}
	}
	return m.Name
}

func (n Native) written() map[string]string {
	sources := map[string]string{}
	for _, m := range n.Mounts {
		if !m.ReadOnly {
			sources[m.MountPath] = sourceOf(m, n.Volumes)
		}
	}
	return sources
}

// CheckSources refuses an edit after which pending changes could not reach their volume.
func (c Cluster) CheckSources() error {
	now := c.Native.written()
	for _, at := range slices.Sorted(maps.Keys(c.Record.Written)) {
		if was := c.Record.Written[at]; c.Holds.Pending && now[at] != was {
			return fmt.Errorf("the edit waits: it takes %s from the pods, and changes are pending: pause the programs that write", was)
		}
	}
	return nil
}
