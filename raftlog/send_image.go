package raftlog

import (
	"errors"
	"io"
	"syscall"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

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
