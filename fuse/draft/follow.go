package draft

import (
	"cmp"
	"context"

	"goosefs/internal/client"
)

// Observe takes note of what the masters say of the file. A later version is used as soon as that moves no byte that was appended here.
func (f *File) Observe(info client.Info) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.observe(info)
}

func (f *File) observe(info client.Info) {
	if info.Gone {
		f.step(lostName)
	}
	f.dropRefused(info)
	switch {
	case info.ID == f.info.ID:
		f.info.Path, f.info.Persistence, f.info.Number = info.Path, info.Persistence, info.Number
		f.files.identified(f, identityOf(info))
	case info.Revision > f.info.Revision && (f.newer == nil || info.Revision >= f.newer.Revision):
		f.newer = &info
		f.orderAgainst(info)
		f.cutMapped(info.Length)
		f.catchUp()
	}
}

// latest is the last version that the mount has heard of.
func (f *localFile) latest() client.Info { return *cmp.Or(f.newer, &f.info) }

// catchUp uses the later version, if there is one and that is possible.
func (f *File) catchUp() {
	switch n := f.newer; {
	case n == nil:
	case n.Revision < f.info.Revision:
		f.newer = nil
	case f.turn != nil || f.doubt != nil || f.Behind || f.Tail != nil && f.kept(n.Length) != f.kept(f.info.Length):
	case f.supersededBy(*n): // until a program looks at the file, it shows only what was written here
	default:
		f.newer = nil
		f.adopt(*n, n.Revision != f.info.Revision)
		f.noteIfPossible()
	}
}

// adopt uses a version. foreign says that it has other bytes than programs here have seen.
func (f *File) adopt(info client.Info, foreign bool) {
	defer f.countCut(f.size())
	defer f.showUpload()
	f.upload.KeepWithin(f.Written)
	if f.useVersion(info); foreign {
		f.foreign, f.whole, f.Anew = info.Revision, f.whole && f.replaces(info), f.Anew && f.Cut != nil
	}
	if !f.Dirty {
		f.time = info.Modified
	}
	f.files.identified(f, identityOf(info))
}

// Foreign is the last revision at which the file got bytes that were not written through this mount.
func (f *localFile) Foreign() int64 {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.foreign
}

// countCut follows a change of a file that was so long.
func (f *localFile) countCut(was int64) {
	if f.size() < was {
		f.cuts++
	}
}

// Cuts rises whenever the file becomes shorter.
func (f *localFile) Cuts() uint32 {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.cuts
}

// CatchUp uses the latest version that [File.Observe] has heard of. Bytes that were appended here are published first, if they are in the way.
func (f *File) CatchUp(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.newer == nil {
		return nil
	}
	return f.makeWay(ctx)
}

// makeWay gives the appended bytes their place, or drops a superseded truncation, so that the later version is used.
func (f *File) makeWay(ctx context.Context) error {
	if f.awaitTurn(); f.newer != nil && f.doubt == nil && f.Tail == nil && f.supersededBy(*f.newer) {
		f.dropCut()
	}
	if f.catchUp(); f.newer != nil && f.stage != removed { // they may have been cut off since
		if err := f.publish(ctx, "", placing); err != nil || f.stage != removed {
			return err
		}
	}
	f.awaitTurn()
	return f.moveTail()
}

// Lags says whether the file shows older bytes than another host has published. [File.CatchUp] ends that.
func (f *File) Lags() bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if f.newer == nil {
		return false
	}
	ahead := f.newer.Revision - f.info.Revision
	if f.doubt != nil && f.newer.ID == f.doubt.Bytes.ID || f.newer.ID == f.sent { // it is the one that is being published here
		ahead--
	}
	return ahead > 0
}

// ShrinksAtCatchUp says whether another host has made the file shorter, and only appended bytes keep that from showing.
func (f *File) ShrinksAtCatchUp() bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.turn == nil && f.shrinksAtCatchUp()
}

func (f *localFile) shrinksAtCatchUp() bool {
	return f.newer != nil && f.kept(f.newer.Length) < f.kept(f.info.Length)
}

// Publishing says whether a call to the cluster changes the file at this moment. That may wait for other hosts.
func (f *File) Publishing() bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.turn != nil
}

// reloads bounds how often one read follows a file that others keep changing.
const reloads = 100

// reload is for a read that found a version gone. It says whether another try may help.
func (f *File) reload(ctx context.Context, version int64, try int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.awaitTurn(); f.info.ID != version || try >= reloads {
		return try < reloads
	}
	var info client.Info
	var err error
	number := f.info.FileNumber()
	f.unlocked(func() { info, err = f.files.fs.Find(ctx, number) })
	if err != nil {
		return false
	}
	if f.awaitTurn(); f.info.ID == version && info.Revision >= f.info.Revision {
		f.newer = &info // also of the same revision: its bytes may have another source, or be on other workers
		if f.makeWay(ctx) != nil {
			return false
		}
	}
	return f.info.ID != version || try == 0
}
