package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Admin makes the calls of operators and their tools: for the quorum and backups (this file), reports, single processes, mounts and
// namespaces, snapshots and jobs. It reaches no file's bytes.
type Admin struct{ conn *connection }

// AddMaster takes the master at addr, where other masters reach it, into the quorum. It must run, with empty folders. It
// gets a vote by itself once it has the journal.
func (a *Admin) AddMaster(ctx context.Context, addr string) error {
	_, err := a.changeQuorum(ctx, clusterpb.QuorumChange_ADD, addr)
	return err
}

// RemoveMaster takes a master out of the quorum for good. It is refused if those that are left could not go on.
func (a *Admin) RemoveMaster(ctx context.Context, addr string) error {
	_, err := a.changeQuorum(ctx, clusterpb.QuorumChange_REMOVE, addr)
	return err
}

// Elect lets the master at addr lead, or, if addr is empty, whichever has most of the journal. It returns who leads.
func (a *Admin) Elect(ctx context.Context, addr string) (string, error) {
	return a.changeQuorum(ctx, clusterpb.QuorumChange_ELECT, addr)
}

func (a *Admin) changeQuorum(ctx context.Context, action clusterpb.QuorumChange_Action, addr string) (string, error) {
	done, err := clusterpb.NewAdminClient(a.conn.toLeader("quorum", addr)).ChangeQuorum(ctx, &clusterpb.QuorumChange{Action: action, Address: addr})
	return done.GetAddress(), err
}

// Checkpoint has the leader write its namespace down and cut its journal. It returns the leader's host.
func (a *Admin) Checkpoint(ctx context.Context) (host string, err error) {
	done, err := clusterpb.NewAdminClient(a.conn.toLeader("checkpoint", "/")).Checkpoint(ctx, &clusterpb.CheckpointRequest{})
	return done.GetHost(), err
}

// Backup writes the namespace to a file in the folder dir of the leader's host; "" is the configured folder.
func (a *Admin) Backup(ctx context.Context, dir string) (*clusterpb.BackupDone, error) {
	return clusterpb.NewAdminClient(a.conn.toLeader("backup", dir)).Backup(ctx, &clusterpb.BackupRequest{Directory: dir})
}

// CopyBackup writes a backup into a file of the caller, in place of what that holds, and returns the number of its entries.
func (a *Admin) CopyBackup(ctx context.Context, file *os.File) (entries int64, err error) {
	var local error // of the file: no other master would help
	entries, err = callLeader(ctx, a.conn, "backup", "/", func(ctx context.Context, conn *grpc.ClientConn) (entries int64, err error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := clusterpb.NewAdminClient(conn).SendBackup(ctx, &clusterpb.BackupRequest{})
		if err != nil {
			return 0, err
		}
		w := io.NewOffsetWriter(file, 0)
		for local = file.Truncate(0); local == nil; {
			part, err := stream.Recv()
			if err == io.EOF {
				break
			}
			if err != nil {
				return 0, err
			}
			entries = part.GetEntries()
			_, local = w.Write(part.GetData())
		}
		return entries, nil
	})
	return entries, errors.Join(err, local)
}

// LostFile is a file that was only cached, and of which the cache has lost something.
type LostFile struct {
	Path    string
	Length  int64         // bytes
	Block   int64         // index of the first block that is lost
	Worker  string        // host:port of who had it; empty: nobody knows
	Contact time.Duration // since the worker was last heard of
}

// LostFiles lists files of which something is lost, so many at most, and counts them all. The leader looks at every file.
func (a *Admin) LostFiles(ctx context.Context, most int64) (files []LostFile, count int64, err error) {
	list, err := clusterpb.NewAdminClient(a.conn.toLeader("report", "/")).LostFiles(ctx, &clusterpb.LostFilesRequest{Most: most})
	for _, l := range list.GetFiles() {
		file := LostFile{Path: l.GetPath(), Length: l.GetLength(), Block: l.GetBlock()}
		if had := l.GetHolder(); had != nil {
			file.Worker, file.Contact = wire.HostPort(had.GetHost(), int(had.GetRpcPort())), time.Duration(had.GetLastContactMs())*time.Millisecond
		}
		files = append(files, file)
	}
	return files, list.GetCount(), err
}

// JournalState is what a surviving master knows of the journal of a master.
type JournalState int

// The states. The numbers are those of the wire.
const (
	JournalUnknown JournalState = iota // nobody answers at the master's address
	JournalGone                        // a master without that journal answers there
	JournalKept
)

// MasterJournal is the journal of one master.
type MasterJournal struct {
	JournalAddress string
	State          JournalState
	Last           uint64 // index of the last entry of a journal that is kept; 0: not known
}

// Recovery is a new start of a cluster that has lost a majority of its masters, from the one with the newest journal.
type Recovery struct {
	Survivor string          // where clients reach that master
	Journals []MasterJournal // the survivor's is the first
	Pending  int64           // changes that under file systems have yet to follow
	Parked   int64           // those of them that the recovery parks: renames and removals
	Began    time.Time       // see [Cluster.Recovered]; zero in a plan
}

// PlanRecovery says what [Admin.Recover] would do, and changes nothing. It fails with EALREADY if the masters have or can elect a leader, and
// with EHOSTUNREACH if no master with a journal answers.
func (a *Admin) PlanRecovery(ctx context.Context) (Recovery, error) {
	addrs := a.conn.masters.addresses()
	plans, errs := make([]Recovery, len(addrs)), make([]error, len(addrs))
	var asking sync.WaitGroup
	for i, addr := range addrs {
		asking.Go(func() { plans[i], errs[i] = a.askRecovery(ctx, addr, clusterpb.RecoverRequest_PLAN) })
	}
	asking.Wait()
	if i := slices.IndexFunc(errs, func(err error) bool { return errors.Is(err, syscall.EALREADY) }); i >= 0 {
		return Recovery{}, errs[i]
	}
	if i := slices.Index(errs, nil); i >= 0 {
		if plans[i].Survivor != addrs[i] {
			return a.askRecovery(ctx, plans[i].Survivor, clusterpb.RecoverRequest_PLAN)
		}
		return plans[i], nil
	}
	if i := slices.IndexFunc(errs, func(err error) bool { return !errors.Is(err, syscall.EHOSTUNREACH) }); i >= 0 {
		return Recovery{}, errs[i]
	}
	return Recovery{}, noSurvivor(strings.Join(addrs, ", "))
}

// Recover has the survivor of a plan go on alone, and returns when that has begun. Changes that only other masters had are lost. Without
// force it fails with EBUSY unless every other master answers, so that no journal is unaccounted for.
func (a *Admin) Recover(ctx context.Context, survivor string, force bool) (Recovery, error) {
	mode := clusterpb.RecoverRequest_IF_GONE
	if force {
		mode = clusterpb.RecoverRequest_FORCE
	}
	r, err := a.askRecovery(ctx, survivor, mode)
	if err == nil && r.Began.IsZero() {
		err = unreachable("recover", survivor, syscall.ESTALE, r.Survivor+" has a newer journal than "+survivor+": recover from that master")
	}
	return r, err
}

// recoveryWithin is how long a master may take to ask the others and to answer.
const recoveryWithin = 6 * time.Second

func (a *Admin) askRecovery(ctx context.Context, addr string, mode clusterpb.RecoverRequest_Mode) (Recovery, error) {
	ctx, cancel := context.WithTimeout(ctx, recoveryWithin)
	defer cancel()
	plan, err := clusterpb.NewAdminClient(a.conn.toMaster(addr)).Recover(ctx, &clusterpb.RecoverRequest{Mode: mode})
	switch {
	case wire.Unreached(err), status.Code(err) == codes.DeadlineExceeded:
		return Recovery{}, noSurvivor(addr)
	case err != nil:
		return Recovery{}, wire.FromStatus("recover", addr, err)
	}
	r := Recovery{Survivor: addr, Pending: plan.GetPending(), Parked: plan.GetParked(), Began: epochTime(plan.GetEpoch())}
	if plan.GetBetter() != "" {
		r.Survivor = plan.GetBetter()
	}
	for _, m := range plan.GetMembers() {
		r.Journals = append(r.Journals, MasterJournal{m.GetJournalAddress(), JournalState(m.GetJournal()), m.GetLast().GetIndex()})
	}
	return r, nil
}

func epochTime(epoch uint64) time.Time {
	if epoch == 0 {
		return time.Time{}
	}
	return millis(int64(epoch))
}

func noSurvivor(at string) error {
	return unreachable("recover", at, syscall.EHOSTUNREACH, "no master with a journal answers at "+at)
}

// Rejoin has the master at an address for clients leave a cluster, set its journal aside, and join the masters that it lists. It returns
// when the master has accepted. A master refuses if it is not in that cluster, or finds no other.
func (a *Admin) Rejoin(ctx context.Context, master, cluster string) error {
	ctx, cancel := context.WithTimeout(ctx, recoveryWithin)
	defer cancel()
	_, err := clusterpb.NewMembershipClient(a.conn.toMaster(master)).Rejoin(ctx, &clusterpb.RejoinRequest{ClusterId: cluster})
	switch {
	case err == nil:
		return nil
	case wire.Unreached(err):
		return fmt.Errorf("no master answers at %s (%s): %w", master, wire.Reason(err), syscall.EHOSTUNREACH)
	}
	if err = wire.FromStatus("rejoin", master, err); errors.Is(err, errors.ErrUnsupported) {
		return fmt.Errorf("%s is not a master's port for clients: %w", master, syscall.ENOTSUP)
	}
	return err
}

// Decommission has the worker at addr, host:port, leave the cluster, or stay after all. [FS.Workers] tells how far it is. A worker or
// proxy that is lost is no longer listed afterwards.
func (a *Admin) Decommission(ctx context.Context, addr string, stay bool) error {
	call := func(ctx context.Context, conn *grpc.ClientConn) (*clusterpb.DecommissionReply, error) {
		return clusterpb.NewAdminClient(conn).Decommission(ctx, &clusterpb.DecommissionRequest{Worker: addr, Stay: stay})
	}
	if _, err := a.conn.Workers(ctx); err != nil { // this finds the leader: a standby may have lost a worker that the leader has not
		return err
	}
	reply, err := callLeader(ctx, a.conn, "decommission", addr, call)
	if reply.GetForgotten() {
		a.conn.callAllMasters(ctx, func(ctx context.Context, conn *grpc.ClientConn) { _, _ = call(ctx, conn) })
	}
	return err
}
