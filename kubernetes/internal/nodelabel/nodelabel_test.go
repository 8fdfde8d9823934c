package nodelabel

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

func TestHomes(t *testing.T) {
	dataset := types.NamespacedName{Namespace: "ns", Name: "d"}
	nodes := make([]corev1.Node, 2)
	for i, name := range []string{"a", "b"} {
		nodes[i].Name, nodes[i].Labels = name, map[string]string{"worker-0.goosefs.io/ns.other": home}
	}
	apply := func(h Homes) (labels string) {
		for _, node := range nodes {
			for label, value := range h.Changes()[node.Name] {
				if node.Labels[label] = value; value == "" {
					delete(node.Labels, label)
				}
			}
			labels += fmt.Sprintf("%s:%s,%s,%s ", node.Name, node.Labels[h.label], node.Labels[ofWorker(h.label, 0)], node.Labels[ofWorker(h.label, 1)])
		}
		return labels
	}
	for _, step := range []struct {
		name     string
		workers  map[int]Worker
		replicas int
		want     string
	}{
		{"start", map[int]Worker{0: {"a", false}, 1: {"a", true}}, 2, "a:home,home,home b:,, []"},
		{"replaced", map[int]Worker{0: {}}, 2, "a:home,home,home b:,, []"},
		{"starts elsewhere", map[int]Worker{0: {"b", false}, 1: {"a", true}}, 2, "a:home,home,home b:left,left, []"},
		{"ready elsewhere", map[int]Worker{0: {"b", true}, 1: {"a", true}}, 2, "a:home,left,home b:home,home, [{a 0}]"},
		{"one is back, one still stops", map[int]Worker{0: {"a", false}, 1: {"a", false}}, 1, "a:home,left,home b:home,home, []"},
		{"scaled down", map[int]Worker{0: {"b", true}}, 1, "a:left,left,left b:home,home, [{a 0} {a 1}]"},
	} {
		h := HomesOf(dataset, nodes)
		abandoned := h.Follow(step.workers, step.replicas)
		if got := apply(h) + fmt.Sprint(abandoned); got != step.want || len(h.Changes()) > 0 {
			t.Errorf("%s: got %s, want %s; more changes: %v", step.name, got, step.want, h.Changes())
		}
	}
	h := HomesOf(dataset, nodes)
	h.ForgetAll()
	if got := apply(h); got != "a:,, b:,, " || len(nodes[0].Labels) != 1 {
		t.Errorf("in the end: %s, %v", got, nodes[0].Labels)
	}
}
