package scheme

import (
	"slices"
	"testing"
)

func TestDeprecatedKeys(t *testing.T) {
	keys := Keys()
	for _, key := range []string{webTimeout, webTimeoutAsIs, webLastModified, webParentNames, webTitles, webAllow, webDeny, "fs.s3a.endpoint"} {
		if !slices.Contains(keys, key) {
			t.Errorf("%s is not among %v", key, keys)
		}
	}
}
