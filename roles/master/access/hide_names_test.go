package access

import (
	"fmt"
	"strings"
	"testing"

	"goosefs/metastore"
	"goosefs/wire/auth"
	"goosefs/wire/clusterpb"
)

// treeOf is a namespace that only resolves paths.
type treeOf struct {
	Namespace
	tree map[string]metastore.Inode
}

func (n treeOf) Chain(p string) ([]metastore.Inode, string, bool, error) {
	chain, whole := chainOf(n.tree, p)
	return chain, p, whole, nil
}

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
			k := &Checker{Disabled: c.disabled, Namespace: treeOf{tree: readTree(t, "/ root root 755\n/s3/ root root 755\n")}}
			k.hideNames(c.caller, &clusterpb.PersistenceRequest{Path: "/s3/mine"}, reply)
			if strings.Contains(fmt.Sprint(reply), "SECRET") != c.sees || shared.GetProblem() != "stat SECRET" {
				t.Errorf("%s gets %v, and the master keeps %v", c.name, reply, shared)
			}
		}
	}
}
