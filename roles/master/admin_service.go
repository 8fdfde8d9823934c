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
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/raftlog"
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
	for try := 1; try < electTries && errors.Is(err, syscall.ETIMEDOUT) && retry.For(ctx, electPause); try++ {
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
