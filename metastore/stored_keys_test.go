package metastore

import (
	"testing"

	"goosefs/test/stored"
)

func TestKeysOfTheSavedFeed(t *testing.T) {
	stored.CheckKeys[savedFeed](t, "testdata/feed_keys.txt", "")
}
