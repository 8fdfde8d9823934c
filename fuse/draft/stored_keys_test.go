package draft

import (
	"testing"

	"goosefs/test/stored"
)

func TestKeysOfTheJournal(t *testing.T) {
	stored.CheckKeys[entry](t, "testdata/journal_keys.txt", "json")
}
