// Package nodelabel decides the labels by which nodes say what they have of a dataset. They are state of the operator that needs no
// storage, that the scheduler can use, and that goes with a node.
//
//	cache.goosefs.io/NAMESPACE.NAME     a worker here has cached something
//	mount.goosefs.io/NAMESPACE.NAME     pods here need the mount, which is on demand
//	worker-N.goosefs.io/NAMESPACE.NAME  the folders of worker N are here: "home" if it is to return, "left" if they are to be removed
//	worker.goosefs.io/NAMESPACE.NAME    "home" if that is so for any worker, otherwise "left"
package nodelabel

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"
	"k8s.io/apimachinery/pkg/types"
)

const (
	domain      = ".goosefs.io/"
	longestName = 63 // behind the slash
)

func key(kind string, dataset types.NamespacedName) string {
	name := dataset.Namespace + "." + dataset.Name
	if len(name) > longestName {
		sum := sha256.Sum256([]byte(name))
		name = name[:longestName-17] + "." + hex.EncodeToString(sum[:8])
	}
	return kind + domain + name
}

// Cache is the label of nodes that cache a dataset.
func Cache(dataset types.NamespacedName) string { return key("cache", dataset) }

// Mount is the label of nodes that get a mount on demand. Its value is "true".
func Mount(dataset types.NamespacedName) string { return key("mount", dataset) }

// Workers is the label of nodes that have the folders of any worker.
func Workers(dataset types.NamespacedName) string { return key("worker", dataset) }

// ofWorker turns the label of [Workers] into that of one worker.
func ofWorker(workers string, n int) string {
	return "worker-" + strconv.Itoa(n) + strings.TrimPrefix(workers, "worker")
}

// workerOf inverts ofWorker.
func workerOf(workers, label string) (n int, ok bool) {
	kind, _, _ := strings.Cut(label, ".")
	n, err := strconv.Atoi(strings.TrimPrefix(kind, "worker-"))
	return n, err == nil && label == ofWorker(workers, n)
}

// Changes are new values of labels, by node and label. An empty value removes the label.
type Changes map[string]map[string]string

// Set adds a change.
func (c Changes) Set(node, label, value string) {
	if c[node] == nil {
		c[node] = map[string]string{}
	}
	c[node][label] = value
}

// Values of the workers' labels.
const (
	home = "home"
	left = "left"
)

// A Worker is the pod of a worker.
type Worker struct {
	Node  string // empty until it is scheduled
	Ready bool
}

// Folders are those of one worker on one node.
type Folders struct {
	Node   string
	Worker int
}

// Homes is where the workers of a dataset have their folders. A worker has one home, which moves when it is ready on another node.
type Homes struct {
	label  string
	nodes  []corev1.Node
	caches map[Folders]string // home or left
}

// HomesOf reads the nodes that have the label of [Workers].
func HomesOf(dataset types.NamespacedName, nodes []corev1.Node) Homes {
	h := Homes{label: Workers(dataset), nodes: nodes, caches: map[Folders]string{}}
	for _, node := range nodes {
		for label, value := range node.Labels {
			if n, ok := workerOf(h.label, label); ok {
				h.caches[Folders{node.Name, n}] = value
			}
		}
	}
	return h
}

// Follow notes where the pods are, by the number of the worker. It returns the caches that their workers have left for good: the worker is
// ready on another node, or has been scaled away.
func (h Homes) Follow(workers map[int]Worker, replicas int) (abandoned []Folders) {
	hasHome := map[int]bool{}
	for c, value := range h.caches {
		hasHome[c.Worker] = hasHome[c.Worker] || value == home
	}
	for n, w := range workers {
		switch here := (Folders{w.Node, n}); {
		case w.Node == "":
		case w.Ready || !hasHome[n]:
			h.caches[here] = home
		case h.caches[here] == "":
			h.caches[here] = left
		}
	}
	for c := range h.caches {
		if w, exists := workers[c.Worker]; w.Ready && w.Node != c.Node || !exists && c.Worker >= replicas {
			h.caches[c], abandoned = left, append(abandoned, c)
		}
	}
	slices.SortFunc(abandoned, func(a, b Folders) int { return cmp.Or(cmp.Compare(a.Worker, b.Worker), cmp.Compare(a.Node, b.Node)) })
	return abandoned
}

// Forget notes that a cache has been removed.
func (h Homes) Forget(c Folders) { delete(h.caches, c) }

// ForgetAll is for a dataset that is removed.
func (h Homes) ForgetAll() { clear(h.caches) }

// Changes returns what the nodes' labels lack.
func (h Homes) Changes() Changes {
	changes := Changes{}
	for _, node := range h.nodes {
		for label := range node.Labels {
			if _, ok := workerOf(h.label, label); ok || label == h.label {
				changes.Set(node.Name, label, "")
			}
		}
	}
	for c, value := range h.caches {
		changes.Set(c.Node, ofWorker(h.label, c.Worker), value)
		if changes[c.Node][h.label] != home {
			changes.Set(c.Node, h.label, value)
		}
	}
	for _, node := range h.nodes {
		maps.DeleteFunc(changes[node.Name], func(label, value string) bool { return node.Labels[label] == value })
	}
	maps.DeleteFunc(changes, func(_ string, ofNode map[string]string) bool { return len(ofNode) == 0 })
	return changes
}

// PreferHomes has the pods of a template prefer the homes of all workers. The user's own preferences weigh more.
func PreferHomes(affinity *corev1.Affinity, dataset types.NamespacedName) {
	if affinity.NodeAffinity == nil {
		affinity.NodeAffinity = &corev1.NodeAffinity{}
	}
	terms := &affinity.NodeAffinity.PreferredDuringSchedulingIgnoredDuringExecution
	weight := int32(100)
	for _, term := range *terms {
		weight = max(1, min(weight, term.Weight/2))
	}
	*terms = append(*terms, corev1.PreferredSchedulingTerm{Weight: weight, Preference: corev1.NodeSelectorTerm{
		MatchExpressions: []corev1.NodeSelectorRequirement{{Key: Workers(dataset), Operator: corev1.NodeSelectorOpIn, Values: []string{home}}},
	}})
}

// OwnHome finds the preference of [PreferHomes] in a pod, and returns its index and the label that narrows it to the home of worker n. All
// pods of a StatefulSet have one template, so without that two workers that start together may swap their nodes.
func OwnHome(pod *corev1.PodSpec, n int) (index int, label string, found bool) {
	if pod.Affinity == nil || pod.Affinity.NodeAffinity == nil {
		return 0, "", false
	}
	for i, term := range pod.Affinity.NodeAffinity.PreferredDuringSchedulingIgnoredDuringExecution {
		if e := term.Preference.MatchExpressions; len(e) == 1 && strings.HasPrefix(e[0].Key, "worker"+domain) {
			return i, ofWorker(e[0].Key, n), true
		}
	}
	return 0, "", false
}

// Spreads reports whether the pod of a worker has the operator's preference for nodes without other workers, and no other.
func Spreads(pod *corev1.Pod) bool {
	apart := pod.Spec.Affinity.PodAntiAffinity
	if apart == nil || len(apart.PreferredDuringSchedulingIgnoredDuringExecution) != 1 {
		return false
	}
	from := apart.PreferredDuringSchedulingIgnoredDuringExecution[0].PodAffinityTerm
	return from.TopologyKey == corev1.LabelHostname && from.LabelSelector != nil &&
		maps.Equal(from.LabelSelector.MatchLabels, map[string]string{"app": "goosefs", "release": pod.Labels["release"], "role": pod.Labels["role"]})
}

// NoHomes selects those nodes of a pod's nodeSelector that are the home of no worker. index is that of [OwnHome].
func NoHomes(pod *corev1.PodSpec, index int) labels.Selector {
	label := pod.Affinity.NodeAffinity.PreferredDuringSchedulingIgnoredDuringExecution[index].Preference.MatchExpressions[0].Key
	noHome, err := labels.NewRequirement(label, selection.NotIn, []string{home})
	if err != nil { // the API server will refuse the pod
		return labels.Everything()
	}
	return labels.SelectorFromSet(pod.NodeSelector).Add(*noHome)
}

// Admits reports whether a pod tolerates the taints of a node. The operators Lt and Gt count: an API server that lacks them refuses the pod.
func Admits(node *corev1.Node, pod *corev1.PodSpec) bool {
	return !slices.ContainsFunc(node.Spec.Taints, func(taint corev1.Taint) bool {
		return !slices.ContainsFunc(pod.Tolerations, func(t corev1.Toleration) bool { return t.ToleratesTaint(logr.Discard(), &taint, true) })
	})
}
