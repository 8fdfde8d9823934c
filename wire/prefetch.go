package wire

// MaxPrefetch is how many files a call of PrefetchFiles or FindSources may name.
const MaxPrefetch = 256
