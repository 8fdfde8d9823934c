package shell

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/retry"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/doctor"

	"github.com/urfave/cli/v2"
)

func leaderVerb() verb {
	return verb{
		name: "leader", summary: "print the host of the leading master",
		examples: []string{"goosefs fs leader"},
		flags:    onlyJSON,
		run: func(ctx context.Context, s *session) error {
			c, err := s.cluster()
			if err != nil {
				return err
			}
			leader, err := c.Leader(ctx)
			if stops(err) {
				return err
			}
			if err != nil {
				s.report(err)
				s.report(faultf("leader", "/", errnoOf(err), "Failed to get the leader master."))
				return s.result()
			}
			if s.wantsJSON() {
				return s.json(map[string]string{"leader": leader})
			}
			return s.printf("%s\n", doctor.HostOf(leader))
		},
	}
}

func masterInfoVerb() verb {
	return verb{
		name: "masterInfo", summary: "print the leading master and all masters",
		about:    "Any master can answer, not only the leader. The command waits up to 30 seconds for masters that are starting.",
		examples: []string{"goosefs fs masterInfo"},
		flags:    onlyJSON,
		run: func(ctx context.Context, s *session) error {
			c, state, err := awaitMasters(ctx, s)
			if c == nil {
				return err
			}
			if err != nil {
				s.report(faultf("masterInfo", "/", syscall.EHOSTUNREACH, "Failed to find all master addresses"))
				return err
			}
			if state.Leader == "" {
				// They may be electing one just now.
				waiting, cancel := context.WithTimeout(ctx, s.env.leaderWithin)
				defer cancel()
				state.Leader, err = c.Leader(waiting)
			}
			if err != nil {
				s.report(faultf("masterInfo", "/", syscall.EAGAIN, "Failed to find leader master"))
			} else if !s.wantsJSON() {
				s.printf("current leader master: %s\n", state.Leader)
			}
			var all []string
			for _, m := range state.Masters {
				all = append(all, m.Address)
			}
			if s.wantsJSON() {
				s.json(map[string]any{"leader": state.Leader, "masters": all})
				return s.result()
			}
			s.printf("All masters: [%s]\n", strings.Join(all, ", "))
			return s.result()
		},
	}
}

// startingWithin is how long masterInfo waits for masters that run, but have not formed their cluster yet.
const startingWithin = 30 * time.Second

// awaitMasters asks until a master answers. It waits briefly for masters that it has been told of, and longer for those that are starting, which
// listen for each other before they do for clients. The cluster is nil if it cannot be opened, as before this host has its certificate.
func awaitMasters(ctx context.Context, s *session) (c cluster, state client.Cluster, err error) {
	for began := time.Now(); ; time.Sleep(s.env.leaderWithin / 20) {
		if c, err = s.cluster(); err == nil {
			state, err = c.Cluster(ctx)
		}
		cfg, bad := s.conf()
		if err == nil || bad != nil || ctx.Err() != nil || errors.Is(err, syscall.ENOKEY) {
			return c, state, err
		}
		local := cfg.IsDetected("goosefs.master.rpc.addresses")
		if time.Since(began) < s.env.leaderWithin && (local || c != nil && cfg.NamesCluster()) {
			continue
		}
		starting := s.env.listens != nil && slices.ContainsFunc(cfg.JournalAddresses(), s.env.listens) && !slices.ContainsFunc(cfg.MasterAddresses(), s.env.listens)
		if !starting || !local && !cfg.NamesCluster() || time.Since(began) > min(startingWithin, cfg.Duration("goosefs.user.rpc.retry.max.duration")) {
			return c, state, err
		}
	}
}

func checkpointVerb() verb {
	return verb{
		name: "checkpoint", summary: "make the leading master save its namespace and truncate its journal",
		examples: []string{"goosefs fsadmin journal checkpoint"},
		run: func(ctx context.Context, s *session) error {
			c, err := s.cluster()
			if err != nil {
				return err
			}
			host, err := c.Checkpoint(ctx)
			if err != nil {
				return err
			}
			return s.printf("Successfully took a checkpoint on master %s\n", host)
		},
	}
}

func statelockVerb() verb {
	return verb{
		name: "statelock", summary: "print what holds up all changes of the namespace",
		about:    "Nothing does so for long: backups and checkpoints do not stop changes.",
		examples: []string{"goosefs fsadmin statelock"},
		flags:    onlyJSON,
		run: func(ctx context.Context, s *session) error {
			c, err := s.cluster()
			if err != nil {
				return err
			}
			holders, err := c.StateLockHolders(ctx)
			if err != nil {
				return err
			}
			if s.wantsJSON() {
				return objects(s, holders, func(holder string) map[string]string { return map[string]string{"holder": holder} })
			}
			if len(holders) == 0 {
				return s.printf("There are no threads waiting on or holding the state lock.\n")
			}
			for _, holder := range holders {
				s.printf("%s\n", s.name(holder))
			}
			return nil
		},
	}
}

func backupVerb() verb {
	return verb{
		name: "backup", args: "[DIRECTORY] [--local] [--output FILE]", max: 1,
		summary: "write the namespace to a file on the leading master's host",
		about: "To start a new cluster from the file: goosefs master --restore FILE. DIRECTORY is on the leading master's host; " +
			"the default is goosefs.master.backup.directory. With --output the file is written on this host.",
		examples: []string{"goosefs fsadmin backup", "goosefs fsadmin backup /mnt/backups", "goosefs fsadmin backup --output backup.gz"},
		flags: func() []cli.Flag {
			return []cli.Flag{
				toggle("local", "the directory is on the master's host; always so in this version"), jsonFlag(),
				&cli.StringFlag{Name: "output", Usage: "write the backup to `FILE` on this host; an earlier backup there is replaced"},
			}
		},
		run: func(ctx context.Context, s *session) error {
			c, err := s.cluster()
			if err != nil {
				return err
			}
			var b *clusterpb.BackupDone
			switch output := s.flags.String("output"); {
			case output == "":
				b, err = c.Backup(ctx, s.arg(0))
			case s.arg(0) != "":
				err = errors.New("give either DIRECTORY or --output")
			default:
				b, err = downloadBackup(ctx, c, output)
			}
			if err != nil {
				return err
			}
			if s.wantsJSON() {
				return s.json(map[string]any{"host": b.Host, "path": b.Path, "entries": b.Entries})
			}
			// Programs read the second line.
			s.printf("Backup Host        : %s\n", b.Host)
			s.printf("Backup URI         : %s\n", b.Path)
			return s.printf("Backup Entry Count : %d\n", b.Entries)
		},
	}
}

// downloadBackup writes a backup to a path of this host, whole or not at all.
func downloadBackup(ctx context.Context, c cluster, output string) (b *clusterpb.BackupDone, err error) {
	masters, able := c.(interface {
		CopyBackup(context.Context, *os.File) (int64, error)
	})
	if !able {
		return b, errors.ErrUnsupported
	}
	b = new(clusterpb.BackupDone)
	b.Host, _ = os.Hostname()
	if b.Path, err = filepath.Abs(output); err != nil {
		return b, err
	}
	dir := filepath.Dir(b.Path)
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return b, err
	}
	f, err := os.CreateTemp(dir, ".goosefs-backup-*") // of mode 600: it has the keys of sources
	if err != nil {
		return b, err
	}
	defer os.Remove(f.Name())
	b.Entries, err = masters.CopyBackup(ctx, f)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return b, err
	}
	if _, err := os.Lstat(b.Path); !errors.Is(err, fs.ErrNotExist) && magicOf(b.Path) != magicOf(f.Name()) {
		return b, fmt.Errorf("%s exists and is no backup of goosefs, so it stays as it is: move it, or name another file", b.Path)
	}
	if err := os.Rename(f.Name(), b.Path); err != nil {
		return b, err
	}
	folder, err := os.Open(dir)
	if err != nil {
		return b, err
	}
	return b, errors.Join(folder.Sync(), folder.Close())
}

// magicOf returns the first bytes of a compressed file, which are the same in all backups. They are zero if it cannot be read.
func magicOf(path string) (magic [8]byte) {
	f, err := os.Open(path)
	if err != nil {
		return magic
	}
	defer f.Close()
	if z, err := gzip.NewReader(f); err == nil {
		_, _ = io.ReadFull(z, magic[:])
	}
	return magic
}

func recoverVerb() verb {
	return verb{
		name: "recover", args: "[--force]",
		summary: "go on with a surviving master after a majority of the masters is lost for good",
		about: "The surviving masters must be running. The one with the newest journal becomes the only master, and the old masters are fenced. " +
			"Changes that only the lost masters had are lost. Masters with empty folders then join by themselves. " +
			"Without --force the command says what may be lost, and changes nothing.",
		examples: []string{"goosefs fsadmin journal recover", "goosefs fsadmin journal recover --force"},
		flags:    func() []cli.Flag { return []cli.Flag{toggle("force", "recover, and accept the loss")} },
		run:      runRecover,
	}
}

func runRecover(ctx context.Context, s *session) error {
	c, err := s.cluster()
	if err != nil {
		return err
	}
	plan, err := c.PlanRecovery(ctx)
	if errors.Is(err, syscall.EHOSTUNREACH) {
		return fmt.Errorf("%w. Start a master that has its journal; if none has, start a new cluster from a backup", err)
	}
	if err != nil {
		return err
	}
	printRecovery(s, plan)
	if !s.flags.Bool("force") {
		return faultf("recover", plan.Survivor, syscall.EPERM, "Nothing has changed. To recover, run: goosefs fsadmin journal recover --force")
	}
	begun, err := c.Recover(ctx, plan.Survivor, true)
	if err != nil {
		return err
	}
	if err := awaitRecovery(ctx, c, begun); err != nil {
		return err
	}
	return s.printf("Recovered: %s leads. Start the other masters with empty folders. goosefs fs resolve lists the parked changes.\n", begun.Survivor)
}

func printRecovery(s *session, plan client.Recovery) {
	silent := false
	for i, j := range plan.Journals {
		switch {
		case i == 0:
			s.printf("%s\tsurvives: its journal ends at entry %d\n", j.JournalAddress, j.Last)
		case j.State == client.JournalGone:
			s.printf("%s\thas lost its journal\n", j.JournalAddress)
		case j.State == client.JournalKept && j.Last > 0:
			s.printf("%s\twill be fenced, and join again: its journal is not newer\n", j.JournalAddress)
		default:
			silent = true
			s.printf("%s\twill be fenced: it does not say what its journal has\n", j.JournalAddress)
		}
	}
	s.printf("May be lost: all changes that the survivor has not received, although they were acknowledged.\n")
	s.printf("Files that reached an under file system stay there, and show again.\n")
	s.printf("Pending changes: %d. Renames and removals among them, which will be parked: %d.\n", plan.Pending, plan.Parked)
	if silent {
		s.printf("If a silent master can be started with its journal, do that instead. If not, make sure that it stays stopped.\n")
	}
}

// recoveryPatience is how long the survivor may take to apply its journal and to go through its namespace.
const recoveryPatience = 10 * time.Minute

func awaitRecovery(ctx context.Context, c cluster, begun client.Recovery) error {
	for deadline := time.Now().Add(recoveryPatience); ; {
		state, err := c.ClusterOf(ctx, begun.Survivor)
		if err == nil && !state.Recovered.Before(begun.Began) && state.Leader != "" && !state.SafeMode {
			return nil
		}
		if time.Now().After(deadline) {
			return faultf("recover", begun.Survivor, syscall.ETIMEDOUT, "%s does not lead yet: see its log. It goes on with the recovery whenever it starts", begun.Survivor)
		}
		if !retry.Sleep(ctx, 200*time.Millisecond) {
			return ctx.Err()
		}
	}
}
