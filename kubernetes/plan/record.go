package plan

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// A Record is what the operator remembers of a runtime. It lies in the operator's namespace, where a tenant cannot edit it, and where it
// outlasts the tenant's namespace.
type Record struct {
	Volume    string            `json:"volume"`              // the name of the PersistentVolume
	HostPaths []string          `json:"hostPaths,omitempty"` // that the runtime has been given; it keeps them
	Caches    []string          `json:"caches,omitempty"`    // folders of nodes below which its workers have had theirs
	Journal   map[string]string `json:"journal,omitempty"`   // see [Cluster.JournalProperties]; set once the masters have served
	Durable   *Durable          `json:"durable,omitempty"`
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
	r.Durable = cmp.Or(r.Durable, c.Durable)
	r.HostPaths, r.Caches = union(r.HostPaths, c.hostPaths()), union(r.Caches, c.caches())
	return r
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// JournalProperties are the properties by which the masters find their journal and each other.
func (c Cluster) JournalProperties() map[string]string {
	found := map[string]string{"goosefs.work.dir": workFolder, "goosefs.master.journal.folder": "", "goosefs.master.embedded.journal.port": fmt.Sprint(journalPort)}
	for name, standard := range found {
		found[name] = cmp.Or(c.Runtime.Master.Properties[name], c.Runtime.Properties[name], standard)
	}
	return found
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
