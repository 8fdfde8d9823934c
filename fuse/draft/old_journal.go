package draft

import "errors"

// This file recognizes the drafts of releases before 0.7. A process of 0.7 that has taken one over keeps it in such a form until it is
// published, or the kernel forgets the file. Only that program can go on with it.

// ErrOldDraft is the error of [Files.Resume] if such a draft is in use. Nothing has been changed then.
var ErrOldDraft = errors.New("a release before 0.7 has written to a file that is still in use")

// form has the keys of a [state] that tell them from present ones.
type form struct {
	Patches bool `json:",omitempty"` // true in all present ones

	Unnumbered, Inherited, Outdated bool      `json:",omitempty"`
	Unannounced                     *struct{} `json:",omitempty"`
}

func (s *state) isOld() bool {
	return s.form != form{Patches: true} || s.Streamed != nil && !s.Streamed.Layout.Follows
}
