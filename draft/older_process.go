package draft

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"goosefs/client"
	"goosefs/internal/extent"
)

// An older program published whole files. What its process leaves to this one lacks two things:
//
//   - It knew a file only by the id of a version. Until the masters have told its number and revision, the file is unnumbered.
//   - It did not note which bytes were appended, and could mix published bytes with new ones. So its changes are inherited: they fit only the
//     version that they were made to. They are published before another host writes. If that host comes first, they are outdated,
//     and fail as they did there. So do later writes in place, which may depend on them. Later appends go on.

var errOutdated = fmt.Errorf("another host has changed the file since it was written before the upgrade of the mount: %w", syscall.ESTALE)

// dropPublished is for the journal's last state of a file, before the writes that follow it.
func (s *state) dropPublished() {
	switch {
	case s.Patches:
	case s.Dirty || s.Removed:
		s.Edited = true
	default:
		s.Written = nil
	}
}

// upgrade gives the state that an older program has noted the present form.
func (s *state) upgrade() {
	if s.Dirty || s.Removed {
		s.Least = s.Length
	}
	if s.Based < s.Published.Length || s.Sent != 0 { // the version that was sent may be longer
		s.Cut = new(s.Based)
	}
	if s.Unannounced == nil && !s.Removed {
		s.Unnumbered, s.Inherited, s.Whole = true, s.Dirty, s.replaces(s.Published.info())
	}
}

// Identify asks the masters for the number of a file that an older process has left. For any other file it does nothing.
func (f *File) Identify(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.identify(ctx)
}

func (f *File) identify(ctx context.Context) error {
	for _, id := range slices.Compact([]int64{f.info.ID, f.sent, f.number}) { // the masters know a file's first version, and its present one
		if !f.unnumbered || id == 0 {
			continue
		}
		var info client.Info
		var err error
		switch f.unlocked(func() { info, err = f.files.fs.Find(ctx, id) }); {
		case err == nil:
			f.observe(info)
		case !errors.Is(err, syscall.ENOENT) && !errors.Is(err, errors.ErrUnsupported):
			return err
		}
	}
	f.unnumbered = false // if the version is gone, see [File.gone]
	return nil
}

// takeNumber is for the first thing that the masters say of an unnumbered file.
func (f *File) takeNumber(info client.Info) {
	switch f.info.Number = info.Number; {
	case info.ID == f.info.ID:
		f.useVersion(info)
	case info.ID != f.sent && f.mappable.Load(): // the kernel may have changed pages of the old version, and nobody has told of the other host's write
		f.miss(extent.Spans{{To: f.size()}}.Widened(pageSize())...)
	}
	f.unnumbered = false
	f.files.identified(f, identityOf(f.info))
	f.noteIfPossible()
}

// dropOutdated drops inherited changes that meet another version. A file that was written anew replaces that instead.
func (f *File) dropOutdated(v client.Info) {
	if !f.Inherited || v.Revision <= f.info.Revision || v.ID == f.sent || f.whole || f.stage == removed {
		return
	}
	defer f.countCut(f.size())
	f.changes, f.outdated = changes{}, true
	f.sums.cut(0)
	f.endUpload()
	f.sendAhead(0)
	f.noteIfPossible()
}

// wouldOutdate says whether a demand is that of a write which inherited changes can come before. They cannot come before a truncation, or
// while they are being published: each of two patches would wait for the other.
func (f *File) wouldOutdate(d client.Demand) bool {
	return f.Inherited && f.turn == nil && (d.CutBelow == noEnd || f.info.Length == 0)
}

// Alias has programs keep the number that an older process gave to a file which it only read: the id of a version.
func (x *Files) Alias(number int64, info client.Info) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.mu.numbers[number] != nil || x.mu.numbers[info.FileNumber()] != nil || x.mu.versions[info.FileNumber()] != nil || x.mu.versions[info.ID] != nil {
		return
	}
	f := newFile(x, info)
	f.number = number
	x.addLocked(f)
	f.noteIfPossible()
}
