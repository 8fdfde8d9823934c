// Package filelock decides who has which locks of a file: those of flock(2) and fcntl(2), of programs on any host.
package filelock

import "slices"

// Owner is who has a lock. The two kinds of locks do not see each other.
type Owner struct {
	Session uint64 // the mount
	Program uint64 // what the kernel of its host calls the program, or the open file
	Flock   bool   // by flock, of a whole file; otherwise by fcntl
}

// Lock is a lock of a range of bytes.
type Lock struct {
	Owner
	Exclusive   bool
	First, Last uint64 // bytes, both included
	PID         uint32 // on its host
}

func (l Lock) overlaps(first, last uint64) bool { return l.First <= last && first <= l.Last }

// Excludes reports whether two locks of one file cannot be held together.
func (l Lock) Excludes(other Lock) bool {
	return l.Owner != other.Owner && l.Flock == other.Flock && (l.Exclusive || other.Exclusive) && l.overlaps(other.First, other.Last)
}

// Conflict gives one of the locks of a file that keeps somebody from taking another.
func Conflict(held []Lock, want Lock) (Lock, bool) {
	i := slices.IndexFunc(held, want.Excludes)
	if i < 0 {
		return Lock{}, false
	}
	return held[i], true
}

// With are the locks of a file with one more, in the place of what its owner had in that range.
func With(held []Lock, l Lock) []Lock {
	all := Without(held, l.Owner, l.First, l.Last)
	for i := 0; i < len(all); i++ { // what touches it and is of its kind becomes a part of it
		o := all[i]
		touches := o.Last != ^uint64(0) && o.Last+1 == l.First || l.Last != ^uint64(0) && l.Last+1 == o.First
		if o.Owner == l.Owner && o.Exclusive == l.Exclusive && touches {
			l.First, l.Last = min(l.First, o.First), max(l.Last, o.Last)
			all = slices.Delete(all, i, i+1)
			i--
		}
	}
	return append(all, l)
}

// Without are the locks of a file when an owner has given up a range.
func Without(held []Lock, owner Owner, first, last uint64) []Lock {
	var all []Lock
	for _, l := range held {
		if l.Owner != owner || !l.overlaps(first, last) {
			all = append(all, l)
			continue
		}
		if l.First < first {
			before := l
			before.Last = first - 1
			all = append(all, before)
		}
		if l.Last > last {
			after := l
			after.First = last + 1
			all = append(all, after)
		}
	}
	return all
}
