package master

import (
	"context"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/metasync"
)

// Our own clients may ask any master for what is known ([wire.Known]). A master that does not lead asks the leader how
// far the log has come, waits until it has applied as much, and answers: nobody can tell its answer from the leader's.
// What needs a look into an under file system, which is the leader's to do, it sends there. Where the background refresh serves a path, only
// the leader knows whether it is fresh. It is asked to vouch for all such paths of a call at once, before the master catches up.

// catchUp returns when the store of this master, leading or not, has all that anybody was told before the call.
func (s *fileService) catchUp(ctx context.Context) error {
	co := s.core
	if _, err := co.Leads(); err == nil {
		return co.Confirm(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, co.Options.Election)
	defer cancel()
	if !s.unfenced(ctx) || co.Raft.ReadIndex(ctx) != nil {
		return co.NotLeader() // there is none, or no way to it: clients look for another master
	}
	return nil
}

// freshness is how old what is known of each path of a call may be.
type freshness struct {
	ageOf   func(path string) metasync.MaxAge
	vouched map[string]metasync.MaxAge // by the leader, for that age
	queue   uint64                     // of the caller
}

// of returns the age by which this master is to judge a path.
func (f freshness) of(p string) metasync.MaxAge {
	max := f.ageOf(p)
	if age, vouched := f.vouched[p]; vouched && age == max {
		return metasync.AnyAge
	}
	return max
}

// prepareRead has the leader vouch for the paths that need it, and catches up.
func (s *fileService) prepareRead(ctx context.Context, paths []string, listing bool, load *pb.LoadMetadataPType, common *pb.FileSystemMasterCommonPOptions) (freshness, error) {
	f := freshness{ageOf: func(p string) metasync.MaxAge { return s.core.Settings.MaxAgeForRead(p, load, common) }, queue: wire.HolderOf(ctx)}
	if s.core.CurrentTerm() == nil {
		req := &clusterpb.VouchRequest{Listing: listing}
		for _, p := range paths {
			if max := f.ageOf(p); max.Refreshed() {
				req.Lookups = append(req.Lookups, &clusterpb.AgedPath{Path: []byte(p), MaxAgeMs: time.Duration(max).Milliseconds()})
			}
		}
		f.vouched = askToVouch(ctx, s.core, req)
	}
	return f, s.catchUp(ctx)
}

// askToVouch returns the lookups that the leader finds fresh. One that is out of reach vouches for none.
func askToVouch(ctx context.Context, co *core.Core, req *clusterpb.VouchRequest) map[string]metasync.MaxAge {
	if len(req.Lookups) == 0 {
		return nil
	}
	conn, err := co.Quorum.LeaderConn()
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, co.Options.Election)
	defer cancel()
	reply, err := clusterpb.NewStandbyClient(conn).Vouch(ctx, req)
	if err != nil || len(reply.GetFresh()) != len(req.Lookups) {
		return nil
	}
	vouched := make(map[string]metasync.MaxAge, len(req.Lookups))
	for i, lookup := range req.Lookups {
		if reply.Fresh[i] {
			vouched[string(lookup.Path)] = metasync.MaxAge(time.Duration(lookup.MaxAgeMs) * time.Millisecond)
		}
	}
	return vouched
}

// prepareStatus is prepareRead for the status of paths.
func (s *fileService) prepareStatus(ctx context.Context, paths []string, o *pb.GetStatusPOptions) (freshness, error) {
	if o == nil {
		o = &pb.GetStatusPOptions{}
	}
	return s.prepareRead(ctx, paths, false, o.LoadMetadataType, o.CommonOptions)
}

// resolveLocally resolves a path. ok is false if its under file system would have to be asked first.
func (s *fileService) resolveLocally(p string, f freshness) (r metastore.Resolution, ok bool, err error) {
	if r, err = s.core.Store.Resolve(p); err != nil {
		return r, true, err
	}
	max := f.of(p)
	return r, s.mayAnswer(r, max) && s.core.Metadata.Fresh(r, max) && !s.heldByOthers(r.Path, metastore.ReachEntry, f), nil
}

// heldByOthers reports whether a mount may know more of a path. Only the leader can recall that.
func (s *fileService) heldByOthers(p string, reach metastore.Reach, f freshness) bool {
	return len(s.core.Store.GrantsAround(p, reach, f.queue)) > 0
}

// mayAnswer reports whether this master may answer for a path that is known well enough.
func (s *fileService) mayAnswer(r metastore.Resolution, max metasync.MaxAge) bool {
	return r.Mount.ID != 0 && (!max.Refreshed() || s.core.CurrentTerm() != nil)
}

func (s *fileService) followerStatus(ctx context.Context, req *pb.GetStatusPRequest) (*pb.GetStatusPResponse, error) {
	fresh, err := s.prepareStatus(ctx, []string{req.GetPath()}, req.GetOptions())
	if err != nil {
		return nil, err
	}
	r, ok, err := s.resolveLocally(req.GetPath(), fresh)
	switch {
	case err != nil:
		return nil, err
	case !ok:
		return nil, s.core.NotLeader()
	case r.Inode == nil:
		return nil, r.Absent("stat")
	}
	if err := resolvable(r, req.GetOptions()); err != nil {
		return nil, err
	}
	return &pb.GetStatusPResponse{FileInfo: s.core.FileInfo(r.Inode, r.Path, r.Mount, r.UFSPath)}, nil
}

// followerStatusBatch names all paths that it cannot tell of, be it that they do not exist.
func (s *fileService) followerStatusBatch(ctx context.Context, req *pb.GetStatusBatchPRequest) (*pb.GetStatusBatchPResponse, error) {
	fresh, err := s.prepareStatus(ctx, req.GetPaths(), req.GetOptions())
	if err != nil {
		return nil, err
	}
	reply := &pb.GetStatusBatchPResponse{}
	for _, p := range req.GetPaths() {
		r, ok, err := s.resolveLocally(p, fresh)
		if err != nil || !ok || r.Inode == nil {
			reply.FailedPaths = append(reply.FailedPaths, p)
			continue
		}
		reply.FileInfos = append(reply.FileInfos, s.core.FileInfo(r.Inode, r.Path, r.Mount, r.UFSPath))
	}
	return reply, nil
}

func (s *fileService) followerList(ctx context.Context, p string, o *pb.ListStatusPOptions, read metasync.ReadOptions, send func(*pb.ListStatusPResponse) error) error {
	fresh, err := s.prepareRead(ctx, []string{p}, true, o.LoadMetadataType, o.CommonOptions)
	if err != nil {
		return err
	}
	max := fresh.of(p)
	r, err := s.core.Store.Resolve(p) // first, so that nothing is listed in vain
	switch {
	case err != nil:
		return err
	case !s.mayAnswer(r, max) || !s.core.Metadata.ListingFresh(r, max) || s.heldByOthers(r.Path, metastore.ReachListing, fresh):
		return s.core.NotLeader()
	case r.Inode == nil:
		return r.Absent("list")
	case o.GetLoadMetadataOnly():
		return nil
	}
	page, err := s.core.Metadata.ReadKnown(r, read)
	switch {
	case err != nil:
		return err
	case !s.mayAnswer(page.Dir, max) || !s.core.Metadata.ListingFresh(page.Dir, max):
		return s.core.NotLeader()
	}
	grantListed(ctx, s.core, page, max)
	return s.sendPage(page, read.Cursor, send)
}

// standbyService is what the leader does for the other masters.
type standbyService struct {
	clusterpb.UnimplementedStandbyServer
	leads   func() (*core.Term, error)
	isFresh func(path string, listing bool, max metasync.MaxAge) bool
}

// Vouch reports which lookups the namespace can answer, and counts them as uses.
func (s *standbyService) Vouch(_ context.Context, req *clusterpb.VouchRequest) (*clusterpb.VouchReply, error) {
	if _, err := s.leads(); err != nil {
		return nil, err
	}
	fresh := make([]bool, len(req.GetLookups()))
	for i, lookup := range req.GetLookups() {
		max := metasync.MaxAge(time.Duration(lookup.GetMaxAgeMs()) * time.Millisecond)
		fresh[i] = s.isFresh(string(lookup.GetPath()), req.GetListing(), max)
	}
	return &clusterpb.VouchReply{Fresh: fresh}, nil
}
