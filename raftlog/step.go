package raftlog

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"syscall"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// Step takes a message that the transport received. It waits if messages come faster than they are handled.
// The log keeps m. An error says that the message is not for this member of this cluster.
func (l *Log) Step(ctx context.Context, m *raftpb.Message) error {
	if err := l.checkMessage(m); err != nil {
		return err
	}
	if m.GetType() == raftpb.MsgSnap {
		return because(syscall.EINVAL, "a snapshot came without its image")
	}
	select {
	case l.received <- m:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-l.stop:
		return ErrClosed
	}
}

// checkMessage refuses what no member sends: a confused peer, one that has our address by mistake, or one that was
// removed. A sender that is not known may be a member of whom this one, being behind, has not heard yet.
func (l *Log) checkMessage(m *raftpb.Message) error {
	switch {
	case m.GetTo() != l.cfg.ID:
		return because(syscall.EINVAL, "member %[2]d received a message for member %[1]d", m.GetTo(), l.cfg.ID)
	case m.GetFrom() == l.cfg.ID || m.GetFrom() == raft.None:
		return because(syscall.EINVAL, "received a message from %d, which is not another member", m.GetFrom())
	case l.Removed(m.GetFrom()):
		return ErrRemoved
	case raft.IsLocalMsg(m.GetType()), m.GetType() == raftpb.MsgProp:
		return because(syscall.EINVAL, "another member sent a message of type %s, which must stay local", m.GetType())
	}
	return nil
}

// Members are those who keep the log, as far as this member has applied it.
func (l *Log) Members() []Member {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.membership.present()
}

// EverMembers are the present members and those that were removed.
func (l *Log) EverMembers() []Member {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.mu.membership.book)
}

// Removed says whether a member was removed, as far as this one has applied the log.
func (l *Log) Removed(id uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.membership.removed(id)
}

// ReportUnreachable tells that messages to a member got lost. It never blocks, so Transport.Send may call it.
func (l *Log) ReportUnreachable(id uint64) {
	l.post(func(r *replica) { r.node.ReportUnreachable(id) })
}

// install is a received image being handed to raft.
type install struct {
	message *raftpb.Message
	image   receivedImage
	done    chan error // one place
}

// InstallSnapshot takes a snapshot message and its image, as SendSnapshot got them. It returns nil when the
// image is installed or no longer needed. Until image is read to its end nothing has happened, and an image
// that was cut short or changed on the way never happens.
func (l *Log) InstallSnapshot(ctx context.Context, m *raftpb.Message, image io.Reader) error {
	if err := l.checkMessage(m); err != nil {
		return err
	}
	if m.GetType() != raftpb.MsgSnap || raft.IsEmptySnap(m.GetSnapshot()) {
		return because(syscall.EINVAL, "a message of type %s must not carry an image", m.GetType())
	}
	received, err := l.receiveImage(ctx, image)
	if err != nil {
		return err
	}
	defer os.Remove(received.path)
	if !received.membership.agrees(m.GetSnapshot().GetMetadata().GetConfState()) {
		return because(syscall.EINVAL, "the members in the image differ from those in its message")
	}
	in := &install{message: m, image: received, done: make(chan error, 1)}
	l.post(func(r *replica) { r.handOver(in) })
	select { // not ctx: the file is in use
	case err := <-in.done:
		return err
	case <-l.done:
		return ErrClosed
	}
}

// receivedImage is an image in a file, and who the members are as of it.
type receivedImage struct {
	path       string
	membership membership
}

// receiveImage writes the image to a file of its own. It needs no sync: what a crash leaves is removed.
func (l *Log) receiveImage(ctx context.Context, image io.Reader) (in receivedImage, err error) {
	select {
	case <-l.stop:
		return in, ErrClosed
	default:
	}
	if l.full.Load() {
		return in, ErrFull
	}
	f, err := os.CreateTemp(l.cfg.Dir, imagePattern)
	if err != nil {
		return in, err
	}
	in.path = f.Name()
	in.membership, err = readImage(f, &contextReader{ctx, image})
	if err = errors.Join(err, f.Close()); err != nil {
		return in, errors.Join(fault("receive image", f.Name(), err), os.Remove(f.Name()))
	}
	return in, nil
}

// contextReader fails once ctx has ended, between two reads.
type contextReader struct {
	ctx context.Context
	r   io.Reader
}

func (c *contextReader) Read(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.r.Read(p)
}

// handOver gives raft the message. If raft accepts it, dispatch takes r.install along to the journal goroutine,
// which answers; otherwise the image is of no use here.
func (r *replica) handOver(in *install) {
	r.handleReady()
	r.install = in
	r.step(in.message)
	r.handleReady()
	if r.install != nil {
		r.install = nil
		in.done <- nil
	}
}

// installed is told by the journal goroutine when the state machine has an image, after which there may be no entry.
func (r *replica) installed(index uint64, m membership) {
	r.applied = index
	r.setMembership(m)
	r.reads.release(index)
}

// sendImage brings a follower up that needs entries which are deleted. raft's message names the last mark; what is
// sent is the state of this moment, which is newer.
func (r *replica) sendImage(m *raftpb.Message) {
	to := m.GetTo()
	if r.sending[to] {
		return // the one under way will be reported, and raft goes on from there
	}
	r.sending[to] = true
	r.catchingUp[to] = m.GetSnapshot().GetMetadata().GetIndex()
	r.holdEntries()
	l := r.log
	l.transfers.Go(func() {
		index, err := l.transferImage(m)
		status := raft.SnapshotFinish
		if err != nil {
			status = raft.SnapshotFailure
			l.cfg.Log.Warn("image not sent", "to", to, "index", index, "error", err)
		} else {
			l.cfg.Log.Info("image sent", "to", to, "index", index)
		}
		l.post(func(r *replica) {
			delete(r.sending, to)
			if err != nil {
				delete(r.catchingUp, to)
			}
			r.node.ReportSnapshot(to, status)
		})
	})
}

// heldLogs is how many times Config.SnapshotBytes a leader keeps in memory for members that catch up.
const heldLogs = 32

// holdEntries tells the writer which entries the members need that were sent an image. Without those a member would need the next image
// as soon as it has the first, for as long as writes go on.
func (r *replica) holdEntries() {
	var from uint64
	if len(r.catchingUp) > 0 {
		progress := r.node.Status().Progress // empty unless this member leads
		mark, _ := r.storage.Snapshot()      // memory does not fail
		first, _ := r.storage.FirstIndex()
		for id, has := range r.catchingUp {
			p, member := progress[id]
			if !member || max(has, p.Match)+1 < first || p.Match >= mark.GetMetadata().GetIndex() {
				delete(r.catchingUp, id)
				continue
			}
			if next := max(has, p.Match) + 1; from == 0 || next < from {
				from = next
			}
		}
	}
	r.log.neededFrom.Store(from)
}

// transferImage takes an image and sends it in the place of the one that m names.
func (l *Log) transferImage(m *raftpb.Message) (index uint64, err error) {
	image, err := l.takeImage()
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, image.close()) }()
	metadata := &raftpb.SnapshotMetadata{
		Index: new(image.index), Term: new(image.term),
		ConfState: image.membership.conf(),
	}
	if image.index < m.GetSnapshot().GetMetadata().GetIndex() {
		return image.index, because(syscall.EAGAIN, "the state machine has not reached the mark yet")
	}
	out := proto.CloneOf(m)
	out.Snapshot = &raftpb.Snapshot{Metadata: metadata}

	reader, writer := io.Pipe()
	written := make(chan struct{})
	go func() {
		defer close(written)
		writer.CloseWithError(writeImage(writer, image.membership, image, l.cfg.ImageBytesPerSecond)) // nil: EOF
	}()
	err = l.cfg.Transport.SendSnapshot(l.background, out, reader)
	reader.CloseWithError(io.ErrClosedPipe)
	<-written // the image is in use until here
	return image.index, err
}

// takeImage asks the apply goroutine, which is between two batches then.
func (l *Log) takeImage() (takenImage, error) {
	taken := make(chan takenImage, 1)
	l.tasks.put(task{image: taken})
	select {
	case image := <-taken:
		return image, image.err
	case <-l.applierDone:
	}
	select {
	case image := <-taken: // nobody will send it, but it has to be closed
		return image, image.err
	default:
		return takenImage{}, ErrClosed
	}
}
