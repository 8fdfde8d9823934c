package metastore

// Before format 17, a small file that was written under its final name ranked as data: it waited for nothing, and moves waited for it.

// awaitedBefore17 is [rank.awaits] for those formats.
func (k rank) awaitedBefore17(earlier rank) (waits, parked bool) {
	if earlier == pointerRank {
		earlier = dataRank
	}
	waits, _ = k.awaits(earlier)
	return waits && k != pointerRank, k != commitRank || earlier != dataRank
}
