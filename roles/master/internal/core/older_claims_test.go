package core

import (
	"testing"
	"time"
)

// A mount may have promised names under a claim of the leader before the upgrade.
func TestClaimOfAnOlderLeaderRunsOut(t *testing.T) {
	term := &Term{began: time.Now(), olderClaims: func() []olderClaim { return []olderClaim{{"holder", "/a/b"}} }}
	for p, want := range map[string]bool{"/a": true, "/a/b": true, "/a/b/c": true, "/a/bc": false} {
		if term.ClaimedByOthers(p, "other") != want || term.ClaimedByOthers(p, "holder") {
			t.Errorf("%s: want %v for others, and false for the holder", p, want)
		}
	}
	if term.began = term.began.Add(-claimLifetime); term.ClaimedByOthers("/a/b", "other") {
		t.Error("the claim outlasts its lifetime")
	}
}
