package client

import "testing"

func TestCapacity(t *testing.T) {
	for _, c := range []struct {
		quotas []int64
		copies int
		want   int64
	}{{nil, 0, 0}, {[]int64{7}, 1, 7}, {[]int64{4, 100}, 1, 104}, {[]int64{4, 4, 4}, 2, 6}, {[]int64{100, 4}, 2, 4}, {[]int64{3, 100, 4}, 2, 7}, {[]int64{9, 100, 4, 100}, 3, 13}} {
		if got := capacity(c.quotas, c.copies); got != c.want {
			t.Errorf("%d copies on %v: %d bytes, want %d", c.copies, c.quotas, got, c.want)
		}
	}
}

func TestOrderOfCopies(t *testing.T) {
	var all []candidate
	for i, c := range []struct {
		host, node  string
		own, failed bool
	}{{"f", "3", false, true}, {"a", "2", false, false}, {"p", "1", true, false}, {"q", "1", true, false}, {"a", "2", false, false}, {"s", "4", false, false}} {
		all = append(all, candidate{Location{WorkerID: int64(i), Host: c.host}, c.node, c.own, c.failed})
	}
	for several, want := range map[bool]string{true: "paqf", false: "apqf"} {
		var have []Location
		got := ""
		for {
			i := nextCopy(all, have, several, func(at Location) bool { return at.Host == "s" })
			if i < 0 {
				break
			}
			have, got = append(have, all[i].Location), got+all[i].Host
		}
		if got != want {
			t.Errorf("several %t: %s, want %s", several, got, want)
		}
	}
}
