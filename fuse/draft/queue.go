package draft

import (
	"context"

	"goosefs/internal/client"
)

// Queue is a mount's queue of changes, as far as files need it. Every call to the masters comes behind what it has taken, so a file need
// not know whether they have that yet.
type Queue interface {
	// Publish is [client.FS.Publish] without a call, if it reports that it has taken the publication. With an error that may still happen.
	// It reserves the id of new content itself.
	Publish(context.Context, client.Publication) (info client.Info, taken bool, err error)
	// Failure returns why the masters have refused a change that made or wrote a file, if they have. Forget ends that.
	Failure(number int64) error
	Forget(number int64)
}

func (x *Files) enqueue(ctx context.Context, p client.Publication) (client.Info, bool, error) {
	if x.opts.Queue == nil {
		return client.Info{}, false, nil
	}
	return x.opts.Queue.Publish(ctx, p)
}

// refusal returns why the masters lack the file as its programs have seen it, or nil.
func (f *File) refusal() error {
	if f.files.opts.Queue == nil {
		return nil
	}
	return f.files.opts.Queue.Failure(f.number)
}

// forgetRefusal is called when no program is left to hear of it.
func (f *File) forgetRefusal() {
	if f.files.opts.Queue != nil {
		f.files.opts.Queue.Forget(f.number)
	}
}

// queueable reports whether the changes are all bytes of a small file that this mount has made. Appended ones are not: if they were sent
// again after a doubt, they would come twice.
func (f *File) queueable(why occasion) bool {
	return f.files.opts.Queue != nil && f.made && f.Lease == 0 && f.foreign == 0 && f.info.Length == 0 && why <= syncing && f.Tail == nil && f.doubt == nil &&
		f.newer == nil && f.transfer == nil && f.upload == nil && len(f.Unchanged) == 0 && f.files.fs.TakesContent(f.size())
}

// enqueueContent gives the file with its bytes to the queue, in a turn. It reports whether that has taken it.
func (f *File) enqueueContent(ctx context.Context, path string, why occasion) (taken bool, err error) {
	if path == "" || !f.queueable(why) {
		return false, nil
	}
	p := client.Publication{
		Path: path, Over: client.OverThisFile, Replaces: f.info.ID, Written: client.Info{Length: f.size()}, Content: make([]byte, f.size()),
		Modified: f.time, Changed: f.status, Withholding: f.withholding(why),
	}
	var info client.Info
	f.unlocked(func() {
		if _, err = (reader{ctx, f}).ReadAt(p.Content, 0); err == nil {
			info, taken, err = f.files.enqueue(ctx, p)
		}
	})
	if !taken || err != nil {
		return taken, err
	}
	f.step(f.noteWithholding(p.Withholding, publishedLast))
	f.space.withheld = p.Withholding != client.NotWithheld
	f.settle(info, noEnd, false)
	return true, nil
}

// dropRefused uses the masters' version in place of one that the queue could not give them.
func (f *File) dropRefused(info client.Info) {
	if info.ID == f.info.ID || f.turn != nil || f.Dirty || f.refusal() == nil {
		return
	}
	f.newer = nil
	f.adopt(info, true)
	f.noteIfPossible()
	if !f.IsOpen() {
		f.forgetRefusal()
	}
}
