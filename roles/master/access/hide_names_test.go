package access

import (
	"fmt"
	"strings"
	"testing"

	"goosefs/wire/auth"
	"goosefs/wire/clusterpb"
)

func TestFailuresNameFilesOnlyToSuperusers(t *testing.T) {
	bob := caller{id: auth.Identity{User: "bob"}, user: "bob"}
	for _, c := range []struct {
		name     string
		disabled bool
		caller   caller
		sees     bool
	}{{"a user", false, bob, false}, {"a superuser", false, caller{super: true}, true}, {"without permissions", true, bob, true}} {
		shared := &clusterpb.Departure{Problem: "stat SECRET"}
		for _, reply := range []any{
			&clusterpb.BacklogReport{Mounts: []*clusterpb.MountBacklog{{Path: "/s3", Reason: "stat SECRET"}}},
			&clusterpb.PersistenceTries{Reason: "stat SECRET", Errno: 5},
			&clusterpb.SourcesReport{Changes: []*clusterpb.PendingChange{{From: "/s3/SECRET"}}},
			&clusterpb.WorkerList{Workers: []*clusterpb.WorkerStatus{{Departure: shared}}},
		} {
			k := &Checker{Disabled: c.disabled}
			k.hideNames(c.caller, &clusterpb.PersistenceRequest{Path: "/s3/mine"}, reply)
			if strings.Contains(fmt.Sprint(reply), "SECRET") != c.sees || shared.GetProblem() != "stat SECRET" {
				t.Errorf("%s gets %v, and the master keeps %v", c.name, reply, shared)
			}
		}
	}
}
