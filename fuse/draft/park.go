package draft

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"goosefs/internal/wire"
)

// lostDraft is a draft that cannot be published.
type lostDraft struct {
	*state
	report wire.DroppedWrite
}

// lose describes a draft whose file is as the draft knows it.
func lose(s *state, cause error) lostDraft {
	w := s.droppedWrite(cause)
	w.Bytes = s.unpublishedBytes()
	return lostDraft{s, w}
}

// explain writes into a folder of drafts what is parked with it, and returns its reports. The caller moves it to p.Folder, or it is there.
func explain(dir string, p wire.Parked, lost map[int64]lostDraft, damaged bool) (wire.Parked, error) {
	host, _ := os.Hostname()
	where := fmt.Sprintf("parked in %s on %s: ", p.Folder, host)
	var text strings.Builder
	text.WriteString("# These writes were not published. A file N.OFFSET has bytes of draft N from that offset on, and a file N from 0 on.\n")
	if damaged {
		text.WriteString("# The journal is damaged, so this list may lack drafts and ranges.\n")
		p.Writes = append(p.Writes, wire.DroppedWrite{Reason: "drafts are " + where + errDamagedJournal.Error()})
	}
	for _, number := range slices.Sorted(maps.Keys(lost)) {
		d := lost[number]
		fmt.Fprintf(&text, "draft %d of %q has the ranges %v: %q\n", number, d.report.Path, d.local(), d.report.Reason)
		d.report.Reason = "its draft is " + where + d.report.Reason
		p.Writes = append(p.Writes, d.report)
	}
	here := p
	here.Folder = dir
	return p, errors.Join(os.WriteFile(filepath.Join(dir, "changes.txt"), []byte(text.String()), 0o600), here.Save())
}

func (x *Files) newParked(dir string) wire.Parked {
	_, what, _ := strings.Cut(strings.TrimPrefix(filepath.Base(dir), "goosefs-"), "-")
	return wire.Parked{Folder: wire.ParkedFolder(filepath.Dir(dir), "drafts-"+what), Cluster: x.origin().History.Cluster()}
}

// parkDamaged is for a process that takes over a damaged journal. It parks that, with the bytes of all drafts but those that are intact,
// and leaves only those in the journal, in c and in names. The mount reports the folder when it starts.
func (x *Files) parkDamaged(dir string, j *journal, c contents, names map[int64][]string) error {
	p, lost := x.newParked(dir), map[int64]lostDraft{}
	for number := range c.suspect {
		if s := c.files[number]; s != nil && !s.Removed && (s.Dirty || s.Opens > 0) {
			lost[number] = lose(s, errDamagedJournal)
		}
		delete(c.files, number)
	}
	if err := os.Mkdir(p.Folder, 0o700); err != nil {
		return err
	}
	errs := []error{os.Link(j.path, filepath.Join(p.Folder, journalName))}
	for number, all := range names {
		if c.files[number] == nil {
			for _, name := range all {
				errs = append(errs, os.Rename(name, filepath.Join(p.Folder, filepath.Base(name))))
			}
			delete(names, number)
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	_, _ = explain(p.Folder, p, lost, true) // or the folder is reported without details
	return j.replace(nil, c.files)
}
