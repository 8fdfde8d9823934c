package access

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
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

func TestErrorNamesAnotherPathOnlyToWhoMayListIt(t *testing.T) {
	k := &Checker{Namespace: treeOf{tree: readTree(t, "/ root root 755\n/hers/ alice alice 700\n")}}
	err := &metastore.Error{Text: "it waits for /hers/SECRET", Err: &fs.PathError{Path: "/f", Err: syscall.EBUSY}, Other: "/hers/SECRET"}
	for user, sees := range map[string]bool{"alice": true, "bob": false} {
		got := k.Conceal(auth.With(t.Context(), auth.Identity{User: user}), err)
		if strings.Contains(got.Error(), "SECRET") != sees || !errors.Is(got, syscall.EBUSY) {
			t.Errorf("%s is told: %v", user, got)
		}
	}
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
		busy := func() []*clusterpb.SourceRequests {
			return []*clusterpb.SourceRequests{{Directories: []*clusterpb.DirectoryRequests{{Path: []byte("SECRET")}}}}
		}
		for _, reply := range []any{
			&clusterpb.SourcesReport{Requests: busy()},
			&clusterpb.WorkerList{Workers: []*clusterpb.WorkerStatus{{Counters: &clusterpb.Counters{Requests: busy()}}}},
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

func TestShareIsShownOnlyToWhoMayListItsPath(t *testing.T) {
	k := &Checker{Namespace: treeOf{tree: readTree(t, "/ root root 755\n/hers/ alice alice 700\n")}}
	reported := &clusterpb.Counters{Shares: []*clusterpb.ShareUsage{{Share: &clusterpb.CacheShare{Path: "/hers"}}, {Share: &clusterpb.CacheShare{Path: "/hers/SECRET"}}}}
	for user, want := range map[string]int{"alice": 2, "bob": 1} {
		reply := &clusterpb.WorkerList{Workers: []*clusterpb.WorkerStatus{{Counters: reported}}}
		k.hideNames(caller{id: auth.Identity{User: user}, user: user}, nil, reply)
		if got := reply.Workers[0].Counters.Shares; len(got) != want || len(reported.Shares) != 2 {
			t.Errorf("%s gets %v, and the master keeps %v", user, got, reported)
		}
	}
}
