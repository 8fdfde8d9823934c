package shell

import "context"

func distributedMvVerb() verb {
	return verb{
		name: "distributedMv", args: "[--active-jobs <n>] [--batch-size <n>] [--bandwidth <size>] [-dryrun] [--detach] <src> <dst>",
		summary: "move a file or directory, to another mount by a job",
		about: "Within one mount this is a rename, as by mv. Otherwise the workers copy all files, as for distributedCp, and src is removed " +
			"when all of it is copied. If a file fails, src stays; run the command again to go on.",
		examples: []string{"goosefs fs distributedMv /data/old /archive/old"},
		flags:    copyFlags,
		min:      2, max: 2,
		run: func(ctx context.Context, s *session) error { return s.copyAsJobs(ctx, true) },
	}
}
