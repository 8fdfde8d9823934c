package access

import (
	"context"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/ufs/frozen"

	"google.golang.org/grpc"
)

// checkRoleOrOwner is checkRole, except that the owner of a directory may make a snapshot of it, and then export, verify and remove
// that. Imports and snapshots of the past stay with superusers: they can show files that the namespace has no rights for.
func (k *Checker) checkRoleOrOwner(ctx context.Context, c caller, method string, req any) error {
	refusal := k.checkRole(c, method)
	if refusal == nil || k.Off() || c.super || c.user == "" {
		return refusal
	}
	var p string
	switch req := req.(type) {
	case *clusterpb.CreateSnapshotRequest:
		if req.GetStored() || req.GetPast() != nil || req.GetPath() == "" {
			return refusal
		}
		return k.checkOwner(ctx, c, req.GetPath())
	case *clusterpb.SnapshotName:
		p, _ = frozen.SnapshotPath(req.GetName()) // empty if it is no name
	case *pb.UnmountPRequest:
		p = req.GetGoosefsPath()
	}
	if p == "" {
		return refusal
	}
	if source := k.sourceAt(clean(p)); source.At == p && source.Creator == c.user {
		return nil
	}
	return refusal
}

func (k *Checker) checkOwner(ctx context.Context, c caller, p string) error {
	if err := k.Ready(); err != nil {
		return err
	}
	found, err := k.Lookup(ctx, p)
	if err == nil {
		err = k.checkPath(c, requirement{op: "snapshot", path: p, action: toOwn})
	}
	if err == nil && found.Inode == nil {
		err = found.Absent("snapshot")
	}
	return err
}

// checkContent checks a read of the bytes that have an id. Any path that shows them will do.
func (k *Checker) checkContent(c caller, id int64) error {
	refusal := k.checkVersion(c, id, toStat)
	if refusal == nil || k.SharedAt == nil {
		return refusal
	}
	for p := range k.SharedAt(id) {
		if chain, _, _, err := k.Namespace.Chain(p); err == nil && chain[len(chain)-1].Content == id {
			if refusal = k.checkVersion(c, chain[len(chain)-1].ID, toStat); refusal == nil {
				break
			}
		}
	}
	return refusal
}

// exportStream is checked when its request has arrived.
type exportStream struct {
	grpc.ServerStream
	checker *Checker
	caller  caller
}

// RecvMsg implements [grpc.ServerStream].
func (s exportStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	return s.checker.checkRoleOrOwner(s.Context(), s.caller, clusterpb.Snapshots_ExportSnapshot_FullMethodName, m)
}
