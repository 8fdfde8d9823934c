package shell

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"goosefs/internal/client"

	"github.com/urfave/cli/v2"
)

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
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(200 * time.Millisecond):
		}
	}
}
