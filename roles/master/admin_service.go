package master

import (
	"bufio"
	"context"
	"errors"
	"net"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/raftlog"
	"goosefs/roles/master/core"
)

// adminService is what an administrator asks of the leader.
type adminService struct {
	clusterpb.UnimplementedAdminServer
	*Master
}

// ChangeQuorum adds or removes a master, or lets another lead.
func (s *adminService) ChangeQuorum(ctx context.Context, req *clusterpb.QuorumChange) (*clusterpb.QuorumChanged, error) {
	if role, _ := s.core.Raft.Watch(); !role.Leading {
		return nil, s.core.NotLeader()
	}
	addr := req.GetAddress()
	var err error
	switch req.GetAction() {
	case clusterpb.QuorumChange_ADD:
		if meeting := s.admission.meeting; meeting != nil {
			meeting.Invite(ctx, addr)
		}
		err = s.core.Quorum.Add(ctx, addr)
	case clusterpb.QuorumChange_REMOVE:
		var member raftlog.MemberStatus
		if member, err = s.core.Quorum.MemberAt(addr); err == nil {
			err = s.core.Raft.Remove(ctx, member.ID)
		}
	case clusterpb.QuorumChange_ELECT:
		addr, err = s.elect(ctx, addr)
	default:
		err = metastore.PathError("change the quorum", addr, syscall.ENOTSUP)
	}
	if err != nil {
		return nil, s.core.Redirect(err)
	}
	s.log.Info("an administrator changed the quorum", "action", req.GetAction(), "master", addr)
	return &clusterpb.QuorumChanged{Address: addr}, nil
}

// Raft gives a hand-over up after an election timeout, within which a master whose disk or link is busy may not have
// been elected. Then it is begun again. Changes are refused during a hand-over, and done in between.
const (
	electTries = 3
	electPause = 500 * time.Millisecond
)

// elect lets the master at addr lead, or whichever has most of the log.
func (s *adminService) elect(ctx context.Context, addr string) (string, error) {
	var id uint64
	if addr != "" {
		member, err := s.core.Quorum.MemberAt(addr)
		if err != nil {
			return addr, err
		}
		id = member.ID
	}
	err := s.core.Raft.TransferLeadership(ctx, id)
	for try := 1; try < electTries && errors.Is(err, syscall.ETIMEDOUT) && retry.Sleep(ctx, electPause); try++ {
		err = s.core.Raft.TransferLeadership(ctx, id)
	}
	if role, _ := s.core.Raft.Watch(); err == nil && role.Leader != 0 {
		addr = s.core.Quorum.JournalAddress(role.Leader)
	}
	return addr, err
}

// Checkpoint writes the leader's namespace down and cuts its journal.
func (s *adminService) Checkpoint(ctx context.Context, _ *clusterpb.CheckpointRequest) (*clusterpb.CheckpointDone, error) {
	if role, _ := s.core.Raft.Watch(); !role.Leading {
		return nil, s.core.NotLeader()
	}
	if err := s.core.Raft.Checkpoint(ctx); err != nil {
		return nil, s.core.Redirect(err)
	}
	return &clusterpb.CheckpointDone{Host: hostOf(s.self.Address), Applied: s.core.Store.Applied()}, nil
}

// Backup writes the namespace to a file on this host, as it is at one moment after the call was made.
func (s *adminService) Backup(ctx context.Context, req *clusterpb.BackupRequest) (*clusterpb.BackupDone, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	done, err := s.backup(ctx, req.GetDirectory())
	if err != nil {
		return nil, err
	}
	return &clusterpb.BackupDone{Host: hostOf(s.self.Address), Path: done.path, Entries: done.entries}, nil
}

// SendBackup sends such a file to the caller.
func (s *adminService) SendBackup(_ *clusterpb.BackupRequest, stream clusterpb.Admin_SendBackupServer) error {
	if err := s.core.Confirm(stream.Context()); err != nil {
		return err
	}
	parts := bufio.NewWriterSize(backupSender{stream}, backupPart)
	entries, err := s.writeBackup(stream.Context(), parts)
	if err == nil {
		err = parts.Flush()
	}
	if err != nil {
		return err
	}
	return stream.Send(&clusterpb.BackupPart{Entries: entries})
}

// backupPart is the size of the messages of a backup.
const backupPart = 256 << 10

type backupSender struct {
	stream clusterpb.Admin_SendBackupServer
}

func (s backupSender) Write(p []byte) (int, error) {
	for part := range slices.Chunk(p, backupPart) {
		if err := s.stream.Send(&clusterpb.BackupPart{Data: slices.Clone(part)}); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

func hostOf(addr string) string {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	return host
}

// Decommission has a worker leave the cluster, or stay after all. Each master forgets a lost worker or proxy by itself, leader or not.
func (s *adminService) Decommission(_ context.Context, req *clusterpb.DecommissionRequest) (*clusterpb.DecommissionReply, error) {
	if at := req.GetWorker(); !req.GetStay() && (s.core.Workers.Dismiss(at) || s.health.DismissProxy(at)) {
		s.log.Info("an administrator said that a lost process is gone", "address", at)
		return &clusterpb.DecommissionReply{Forgotten: true}, nil
	}
	if _, err := s.core.Leads(); err != nil {
		return nil, err
	}
	if err := s.core.Workers.Decommission(req.GetWorker(), req.GetStay()); err != nil {
		return nil, err
	}
	s.log.Info("an administrator told a worker to leave", "worker", req.GetWorker(), "stays", req.GetStay())
	return &clusterpb.DecommissionReply{}, nil
}

// LostFiles walks through the whole namespace: what is lost is written nowhere. It lists a file as soon as its worker cannot serve it.
func (s *adminService) LostFiles(ctx context.Context, req *clusterpb.LostFilesRequest) (*clusterpb.LostFileList, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	list := &clusterpb.LostFileList{}
	stranded := strandedFiles(s.core)
	err := walk(ctx, s.core, func(at string, n *metastore.Inode) {
		index, found := s.core.FirstLostBlock(n, s.core.Now())
		if !found && lostInRestore(s.core.Store.RecordOf(n.ID, metastore.Put)) {
			index, found = 0, true
		}
		block := wire.BlockID(n.ID, index)
		if b, is := stranded[n.ID]; is && !found {
			index, block, found = wire.BlockIndex(b.Block), b.Block, true
		}
		if n.Patched && len(stranded) > 0 {
			for _, part := range s.core.Store.Parts(n.ID) {
				if b, is := stranded[part.ID]; is {
					block, found = b.Block, true
				}
			}
		}
		if !found {
			return
		}
		if list.Count++; list.Count > req.GetMost() {
			return
		}
		file := &clusterpb.LostFile{Path: at, Length: n.Length, Block: index}
		if had := s.core.Workers.Holders(block, s.core.Now()).GetHolders(); len(had) > 0 {
			file.Holder = had[0]
		}
		list.Files = append(list.Files, file)
	})
	return list, err
}

// walk visits all files that the namespace knows. What changes meanwhile may be missed.
func walk(ctx context.Context, co *core.Core, visit func(at string, n *metastore.Inode)) error {
	return core.WalkFrom(ctx, co.Store, metastore.RootID, "/", visit)
}
