package shell

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// A series is the snapshots of one directory whose names are the series' name and a time. Those names sort by age.
const seriesTime = "-20060102T150405Z"

// timeInSeries returns the time in the name of a series' snapshot.
func timeInSeries(series, name string) (time.Time, bool) {
	rest, ok := strings.CutPrefix(name, series)
	at, err := time.Parse(seriesTime, rest)
	return at, ok && err == nil && at.Format(seriesTime) == rest
}

// nextInSeries returns the name of the next snapshot, which sorts after all others even if the clock has gone back.
func nextInSeries(all []snapshot, series string, now time.Time) string {
	now = now.UTC().Truncate(time.Second)
	for _, one := range all {
		if at, ok := timeInSeries(series, one.Name); ok && !at.Before(now) {
			now = at.Add(time.Second)
		}
	}
	return series + now.Format(seriesTime)
}

// surplus returns the snapshots of a series that are older than its newest keep exact ones.
func surplus(all []snapshot, series, tree string, keep int) []snapshot {
	own := slices.DeleteFunc(slices.Clone(all), func(one snapshot) bool {
		_, ok := timeInSeries(series, one.Name)
		return !ok || one.Tree != tree || !one.Complete || one.ID == "" // without an id it is another user's
	})
	slices.SortFunc(own, func(a, b snapshot) int { return strings.Compare(b.Name, a.Name) })
	for len(own) > 0 && keep > 0 {
		if own[0].Flaws == 0 {
			keep--
		}
		own = own[1:]
	}
	return own
}

// extendSeries makes the next snapshot of a series. It prunes the series only if that has succeeded.
func (s *session) extendSeries(ctx context.Context, c cluster, series string, keep int, create func(name string) error) error {
	all, err := snapshotsOf(ctx, c)
	if err != nil {
		return err
	}
	name := nextInSeries(all, series, time.Now())
	if err := create(name); err != nil {
		return err
	}
	made, err := findSnapshot(ctx, c, name)
	if err != nil {
		return err
	}
	for _, old := range surplus(append(all, made), series, made.Tree, keep) {
		if err = dropImage(ctx, c, old); err == nil {
			err = c.Unmount(ctx, old.At)
		}
		if err != nil {
			s.report(fmt.Errorf("the snapshot is made, but %s cannot be removed: %w", old.Name, err))
			continue
		}
		s.printf("Removed the snapshot %s\n", old.Name)
	}
	return s.result()
}
