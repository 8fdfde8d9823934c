package shell

import (
	"testing"

	"goosefs/internal/client"
)

func TestImageAdmitsNobodyWhomAListDenies(t *testing.T) {
	list := []client.ACLEntry{{Kind: client.ACLNamedUser, Name: "eve"}, {Kind: client.ACLOwningGroup, Rights: 4}}
	if e := frozenEntryOf("/d", client.Info{Path: "/d/f", Mode: 0o644, ACL: list}); e.Kind != 0o600 {
		t.Errorf("the entry has the mode %v", e.Kind)
	}
}
