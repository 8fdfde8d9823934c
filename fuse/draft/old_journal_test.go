package draft

import (
	"errors"
	"os"
	"testing"
)

// A draft in a form of release 0.6 or older is left as it is while it is in use, and is forgotten otherwise.
func TestOldDraftsAreNotTakenOver(t *testing.T) {
	const published, opened = `"Published":{"Path":"/f","ID":1,"BlockSize":1048576}`, `{"File":1,"Opens":1}` + "\n"
	for line, old := range map[string]bool{
		`"Now":{` + published + `,"Based":0,"Patches":true}`:                  false,
		`"Now":{` + published + `}`:                                           true,
		`"Now":{` + published + `,"Patches":true,"Unnumbered":true}`:          true,
		`"Now":{` + published + `,"Patches":true,"Inherited":true}`:           true,
		`"Now":{` + published + `,"Patches":true,"Outdated":true}`:            true,
		`"Now":{` + published + `,"Patches":true,"Streamed":{"ID":5}}`:        true,
		`"New":{` + published + `,"Patches":true,"Unannounced":{"Mode":416}}`: true,
	} {
		for _, opens := range []string{"", opened} {
			dir, text := t.TempDir(), `{"File":1,`+line+"}\n"+opens
			must(t, os.WriteFile(dir+"/"+journalName, []byte(text), 0o600))
			x := New(nil, Options{})
			err := x.Resume(dir, map[int64]bool{1: true})
			if refused := old && opens != ""; errors.Is(err, ErrOldDraft) != refused || (x.Number(1) == nil) != old {
				t.Errorf("%s: %v, and resumed: %t", text, err, x.Number(1) != nil)
			} else if left, _ := os.ReadFile(dir + "/" + journalName); refused && string(left) != text {
				t.Errorf("%s has become %s", text, left)
			}
			must(t, x.End())
		}
	}
}
