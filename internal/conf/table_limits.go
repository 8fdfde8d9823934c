package conf

// limitProperties are what one user may have of one master or worker.
func limitProperties() []Property {
	return []Property{
		{Name: "goosefs.limits.user.calls", Type: Int, Sign: ZeroToo, Default: "4096",
			Meaning: "Not in GooseFS. How many calls of one user a master or worker serves at once. 0: any number."},
		{Name: "goosefs.limits.user.streams", Type: Int, Sign: ZeroToo, Default: "16384",
			Meaning: "Not in GooseFS. How many reads and listings one user may have open on a master or worker, and how many writes. 0: any number."},
		{Name: "goosefs.limits.user.sessions", Type: Int, Sign: ZeroToo, Default: "4096",
			Meaning: "Not in GooseFS. How many logins, sessions of mounts, renewals of leases and calls of workers one user may have open on a master or worker from one host. 0: any number."},
		{Name: "goosefs.master.limits.user.calls.per.second", Type: Int, Sign: ZeroToo, Default: "0", Scope: Master,
			Meaning: "Not in GooseFS. How many calls and listings of one user a master begins in a second. 0: any number."},
		{Name: "goosefs.master.limits.message.size", Type: Size, Default: "16MB", Scope: Master,
			Meaning: "Not in GooseFS. The largest request that a master takes from clients and workers. Less than 4MB counts as 4MB."},
		{Name: "goosefs.worker.limits.message.size", Type: Size, Default: "80MB", Scope: Worker,
			Meaning: "Not in GooseFS. The largest request that a worker takes. Less than 4MB counts as 4MB. Official clients may send a whole block in one."},
	}
}
