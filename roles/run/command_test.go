package run

import (
	"maps"
	"testing"
	"time"

	"goosefs/roles/mount"
)

func TestChooseMaster(t *testing.T) {
	old, recent := journal{Written: time.Unix(1, 0)}, journal{Written: time.Unix(2, 0)}
	pending := journal{Pending: true, Written: old.Written}
	for want, journals := range [][]journal{{{}, {}, {}}, {old, recent, {}}, {recent, {}, pending, recent}} {
		if got := chooseMaster(journals); got != want {
			t.Errorf("of %v got %d, want %d", journals, got, want)
		}
	}
}

func TestWhichRunsAskTheSame(t *testing.T) {
	type run struct{ source, options, job string }
	t.Setenv("AWS_ENDPOINT_URL", "http://127.0.0.1:1")
	ask := func(of run) map[string]string {
		r, err := mount.Parse(of.source, "/data", []string{of.options}, nil, false)
		if err != nil {
			t.Fatal(err)
		}
		return askOf(r, r.Cache != "", timeAsked(r, []string{of.options}, of.job))
	}
	for pair, same := range map[[2]run]bool{
		{{"s3://b/p", "", "1"}, {"s3://b/p/", "ro", "2"}}:                            true,
		{{"s3://b", "rw,uid=1", "1"}, {"s3://b", "uid=1,rw", "2"}}:                   true,
		{{"s3://b", "at=2h ago", "1"}, {"s3://b", "at=2h ago", "1"}}:                 true,
		{{"s3://b", "at=2026-12-28T09:00Z", "1"}, {"s3://b", "at=@1798448400", "2"}}: true,
		{{"s3://b", "at=2h ago", "1"}, {"s3://b", "at=2h ago", "2"}}:                 false,
		{{"s3://b", "", "1"}, {"s3://b", "rw", "1"}}:                                 false,
		{{"s3://b", "", "1"}, {"s3://b", "snapshot=v1", "1"}}:                        false,
		{{"s3://b", "", "1"}, {"s3://b", "cache=/nvme", "1"}}:                        false,
		{{"s3://b", "rw", "1"}, {"s3://b", "write_through", "1"}}:                    false,
	} {
		if a, b := ask(pair[0]), ask(pair[1]); maps.Equal(a, b) != same {
			t.Errorf("%v: %q and %q", pair, a, b)
		}
	}
	before := ask(run{source: "s3://b"})
	if t.Setenv("AWS_ENDPOINT_URL", "http://127.0.0.1:2"); maps.Equal(before, ask(run{source: "s3://b"})) {
		t.Error("the buckets of two stores are one source")
	}
}
