package draft

import (
	"cmp"
	"context"

	"goosefs/client"
)

// ownership is whose a file is.
type ownership struct{ owner, group string }

// Gave notes that the masters have let this mount give a file to an owner and a group.
func (x *Files) Gave(owner, group string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.mu.givable) >= modelsMax {
		clear(x.mu.givable)
	}
	x.mu.givable[ownership{owner, group}] = true
}

func (x *Files) mayGive(to ownership) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.mu.givable[to]
}

// SetAttributes changes mode and owner of an unannounced file: the masters hear of them with the file. It is false if they are to be asked
// now, because they know the file or may refuse.
func (f *File) SetAttributes(a client.Attributes) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.awaitAnnouncement()
	was := f.made.Load()
	if was == nil || a.Modified != nil || a.Accessed != nil || len(f.info.ACL) > 0 {
		return false
	}
	as, info := *was, f.info
	as.Mode = *cmp.Or(a.Mode, &info.Mode)
	to := ownership{*cmp.Or(a.Owner, &info.Owner), *cmp.Or(a.Group, &info.Group)}
	if to != (ownership{info.Owner, info.Group}) {
		if !f.files.mayGive(to) {
			return false
		}
		as.Owner, as.Group = to.owner, to.group
	}
	if as.Mode == 0 { // which masters take for none
		return false
	}
	as.Changed = true
	f.info.Mode, f.info.Owner, f.info.Group = as.Mode, to.owner, to.group
	f.made.Store(&as)
	if f.note() != nil {
		f.info = info
		f.made.Store(was)
		return false
	}
	return true
}

// completeAttributes sets what a program has set and the masters did not give to the new file, as under a default access control list.
func (f *File) completeAttributes(ctx context.Context, as *NewFile) error {
	var a client.Attributes
	if f.info.Mode != as.Mode {
		a.Mode = &as.Mode
	}
	to := ownership{cmp.Or(as.Owner, f.info.Owner), cmp.Or(as.Group, f.info.Group)}
	if to != (ownership{f.info.Owner, f.info.Group}) {
		a.Owner, a.Group = &to.owner, &to.group
	}
	if !as.Changed || a == (client.Attributes{}) {
		return nil
	}
	var err error
	at := f.info.Path
	if f.unlocked(func() { err = f.files.fs.SetAttributes(client.WithDefaultWriteType(ctx, f.files.opts.Type), at, a) }); err != nil {
		return err
	}
	f.info.Mode, f.info.Owner, f.info.Group = as.Mode, to.owner, to.group
	return nil
}
