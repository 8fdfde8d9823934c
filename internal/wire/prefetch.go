package wire

// MaxPrefetch is how many files a call of PrefetchFiles or FindSources may name.
const MaxPrefetch = 256

// MaxUses is how many files a call of NoteUses may name.
const MaxUses = 1 << 14

// MaxHintRanges is how many ranges a call of Hint may name.
const MaxHintRanges = 1024
