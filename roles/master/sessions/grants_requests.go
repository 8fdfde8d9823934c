package sessions

import (
	"cmp"
	"slices"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
)

// RecallScope is what a call reads or changes.
type RecallScope struct {
	Paths []string // as the caller has written them
	Files []int64  // numbers
	Reach metastore.Reach
	Cause RecallCause
}

// Empty reports whether the call concerns no tree.
func (s RecallScope) Empty() bool { return len(s.Paths)+len(s.Files) == 0 }

// RecallScopeOf returns that of a request. One that is not named here reaches all below each of its paths, so a call that is added later recalls
// too much rather than too little.
func RecallScopeOf(req any) RecallScope {
	s := RecallScope{Paths: pathsOf(req), Reach: metastore.ReachTree, Cause: Contending}
	if r, is := req.(interface{ GetNumber() int64 }); is {
		s.Files = []int64{r.GetNumber()}
	}
	switch r := req.(type) {
	case *clusterpb.GetQuotaRequest: // a held tree has no quota
		return RecallScope{}
	case *clusterpb.CheckWritesRequest: // it concerns the stores alone
		return RecallScope{}
	case *clusterpb.BacklogRequest: // monitoring asks again and again
		s.Paths, s.Cause = []string{cmp.Or(r.GetPath(), "/")}, Incidental
	case *clusterpb.BackupRequest:
		s.Paths, s.Cause = []string{"/"}, Incidental
	case *pb.GetStatusPRequest, *pb.GetStatusBatchPRequest, *pb.CheckAccessPRequest, *pb.GetLinkTargetPRequest, *pb.CreateDirectoryPRequest,
		*clusterpb.DescribeObjectRequest, *clusterpb.FindRequest:
		s.Reach = metastore.ReachEntry
	case *clusterpb.ListPageRequest, *pb.ListStatusPRequest:
		s.Reach = metastore.ReachListing
	}
	return s
}

func pathsOf(req any) (paths []string) {
	if r, is := req.(interface{ GetPath() string }); is {
		paths = append(paths, r.GetPath())
	}
	switch r := req.(type) {
	case interface{ GetPaths() []string }:
		paths = append(paths, r.GetPaths()...)
	case interface{ GetGoosefsPath() string }:
		paths = append(paths, r.GetGoosefsPath())
	case interface{ GetLink() string }:
		paths = append(paths, r.GetLink())
	case interface{ GetDstPath() string }:
		paths = append(paths, r.GetDstPath())
	case interface{ GetTarget() string }:
		paths = append(paths, r.GetTarget())
	case interface{ GetNamespace() string }:
		paths = append(paths, "/"+r.GetNamespace())
	case *clusterpb.StartLoadRequest:
		paths = append(paths, r.GetSelection().GetPath())
	}
	return slices.DeleteFunc(paths, func(p string) bool { return p == "" || p[0] != '/' })
}
