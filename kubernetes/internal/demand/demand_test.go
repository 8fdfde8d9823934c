package demand

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestNext(t *testing.T) {
	nodes := Nodes{
		Labeled: map[string]bool{"busy": true, "idle": true, "old": true}, Used: map[string]bool{"busy": true, "new": true},
		Outdated: map[string]bool{"busy": true, "old": true},
	}
	for policy, want := range map[Policy]string{OnDemand: "[idle old]", OnFuseChanged: "[old]", OnRuntimeDeleted: "[]"} {
		now := time.Now()
		add, remove, idle := policy.Next(nodes, Idle{"busy": now.Add(-time.Hour)}, now)
		if fmt.Sprint(add, remove) != "[new] []" {
			t.Errorf("%s at once: %v, %v", policy, add, remove)
		}
		_, remove, _ = policy.Next(nodes, idle, now.Add(Linger))
		if slices.Sort(remove); fmt.Sprint(remove) != want || policy.Check() != nil {
			t.Errorf("%s removes %v", policy, remove)
		}
	}
	if Policy("ondemand").Check() == nil {
		t.Error("an unknown policy passes")
	}
}
