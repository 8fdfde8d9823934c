package operator

import "testing"

// The cleaner starts when the last pod has stopped, however late that is.
func TestCleanerHasTimeAfterSlowPods(t *testing.T) {
	if pods, cleaner := patienceFor("pod d-master-0"+stillRuns), patienceFor(cacheOn+"the nodes"); cleaner < pods+patience {
		t.Errorf("pods get %s, and the cleaner %s", pods, cleaner)
	}
}
