package metasync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"

	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/ufs"
)

// omittedXattr is the extended attribute by which a directory says which of its entries in the under file system are not shown,
// and why. While it has one, a name that is not known may be one of them: then the source is asked, whose answer is the reason.
const omittedXattr = access.OmittedXattr

// omittedEntries sums up what a listing could not show.
type omittedEntries struct {
	count    int
	examples []string
}

// maxExamples is how many are told by name; a directory may have a million.
const maxExamples = 3

func (o *omittedEntries) add(info ufs.Info) {
	o.count++
	if len(o.examples) == maxExamples {
		return
	}
	if metastore.ErrnoOf(info.Omitted) == syscall.EILSEQ { // the reason names it
		o.examples = append(o.examples, reasonOf(info.Omitted))
		return
	}
	o.examples = append(o.examples, cmp.Or(info.Name, "(unprintable name)")+": "+reasonOf(info.Omitted))
}

// reasonOf is an error without the path that it is about.
func reasonOf(err error) string {
	var reason *ufs.Reason
	if errors.As(err, &reason) && reason.Text != "" {
		return reason.Text
	}
	return metastore.ErrnoOf(err).Error()
}

// String is "" if all is shown.
func (o *omittedEntries) String() string {
	if o.count == 0 {
		return ""
	}
	entries := "entries are"
	if o.count == 1 {
		entries = "entry is"
	}
	text := fmt.Sprintf("%d %s not shown: %s", o.count, entries, strings.Join(o.examples, "; "))
	if more := o.count - len(o.examples); more > 0 {
		text += fmt.Sprintf("; and %d more", more)
	}
	return text
}

// recordOmitted notes at the directory what of it is not shown.
func (l *Syncer) recordOmitted(ctx context.Context, r metastore.Resolution, o *omittedEntries) error {
	text := o.String()
	if text == string(r.Inode.Xattr[omittedXattr]) {
		return nil
	}
	set := metastore.SetAttribute{Header: l.leader.Header(), Path: r.Path, IfID: r.Inode.ID, FromSource: true}
	if text == "" {
		set.RemoveXattr = []string{omittedXattr}
	} else {
		l.log.Warn("entries of a directory are not shown", "path", r.Path, "summary", text)
		set.SetXattr = map[string][]byte{omittedXattr: []byte(text)}
	}
	if l.leader.CheckDiskSpace() != nil {
		return nil // the log has said it
	}
	_, err := l.leader.Propose(ctx, set, r.Path)
	return err
}
