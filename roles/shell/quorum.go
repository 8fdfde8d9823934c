package shell

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/retry"
	"goosefs/roles/doctor"

	"github.com/urfave/cli/v2"
)

const quorumInfoExample = "goosefs fsadmin journal quorum info -domain MASTER"

func domainFlag() cli.Flag {
	return &cli.StringFlag{Name: "domain", Usage: "journal domain; only MASTER exists"}
}

func addressFlag(usage string) cli.Flag { return &cli.StringFlag{Name: "address", Usage: usage} }

func quorumInfoVerb() verb {
	return verb{
		name: "info", args: "-domain MASTER",
		summary:  "print the masters of the quorum and whether they answer",
		examples: []string{quorumInfoExample},
		flags:    func() []cli.Flag { return []cli.Flag{domainFlag(), jsonFlag()} },
		run:      runQuorumInfo,
	}
}

func quorumAddVerb() verb {
	return verb{
		name: "add", args: "-domain MASTER -address HOST:PORT",
		summary: "add a master to the quorum",
		about: "The new master must be running, with empty folders, and with one of the masters in its goosefs.master.embedded.journal.addresses. " +
			"It copies the journal first, and the command returns when it votes. The cluster keeps working meanwhile.",
		examples: []string{"goosefs fsadmin journal quorum add -domain MASTER -address master-2:9202"},
		flags: func() []cli.Flag {
			return []cli.Flag{domainFlag(), addressFlag("journal address of the new master, HOST:PORT")}
		},
		run: func(ctx context.Context, s *session) error {
			return onQuorum(ctx, s, func(c cluster, addr string) error {
				if err := c.AddMaster(ctx, addr); err != nil {
					return err
				}
				if err := awaitVote(ctx, c, addr); err != nil {
					return err
				}
				return s.printf("Added server at: %s to quorum: MASTER\n", addr)
			})
		},
	}
}

func quorumRemoveVerb() verb {
	return verb{
		name: "remove", args: "-domain MASTER -address HOST:PORT",
		summary:  "remove a master from the quorum",
		about:    "The command fails if the remaining masters would have no majority. The leader cannot be removed: elect another one first.",
		examples: []string{"goosefs fsadmin journal quorum remove -domain MASTER -address master-2:9202"},
		flags: func() []cli.Flag {
			return []cli.Flag{domainFlag(), addressFlag("journal address of the master, HOST:PORT")}
		},
		run: func(ctx context.Context, s *session) error {
			return onQuorum(ctx, s, func(c cluster, addr string) error {
				if err := c.RemoveMaster(ctx, addr); err != nil {
					return err
				}
				return s.printf("Removed server at: %s from quorum: MASTER\n", addr)
			})
		},
	}
}

func quorumElectVerb() verb {
	return verb{
		name: "elect", args: "-address HOST:PORT",
		summary:  "make a master the leader",
		examples: []string{"goosefs fsadmin journal quorum elect -address master-1:9202"},
		flags:    func() []cli.Flag { return []cli.Flag{addressFlag("journal address of the master, HOST:PORT")} },
		run: func(ctx context.Context, s *session) error {
			addr := s.flags.String("address")
			if addr == "" {
				return usagef("-address is missing; goosefs fsadmin journal quorum info -domain MASTER lists the masters")
			}
			return runElect(ctx, s, addr)
		},
	}
}

func quorumTransferVerb() verb {
	return verb{
		name:     "transfer",
		summary:  "make another master the leader: the one with the most complete journal",
		examples: []string{"goosefs fsadmin journal quorum transfer"},
		run:      func(ctx context.Context, s *session) error { return runElect(ctx, s, "") },
	}
}

func runElect(ctx context.Context, s *session, addr string) error {
	c, err := s.cluster()
	if err != nil {
		return err
	}
	leads, err := c.Elect(ctx, addr)
	if stops(err) {
		return err
	}
	if err != nil {
		if addr == "" {
			addr = "another server"
		}
		return faultf("elect", addr, errnoOf(err), "Leadership was not transferred to %s: %s", addr, err)
	}
	return s.printf("Transferred leadership to server: %s\n", leads)
}

// onQuorum does something about the master that -address names.
func onQuorum(ctx context.Context, s *session, do func(c cluster, addr string) error) error {
	if err := checkDomain(s); err != nil {
		return err
	}
	addr := s.flags.String("address")
	if addr == "" {
		return usagef("-address is missing: give the journal address of the master, HOST:PORT")
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	return do(c, addr)
}

func checkDomain(s *session) error {
	switch domain := s.flags.String("domain"); {
	case domain == "":
		return usagef("-domain is missing; use -domain MASTER")
	case !strings.EqualFold(domain, "MASTER"):
		return usagef("unknown journal domain %s; use -domain MASTER", domain)
	}
	return nil
}

func runQuorumInfo(ctx context.Context, s *session) error {
	if err := checkDomain(s); err != nil {
		return err
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	state, err := doctor.Leading(ctx, c)
	if err != nil {
		return err
	}
	voters := 0
	for _, m := range state.Masters {
		if !m.Learner {
			voters++
		}
	}
	if s.wantsJSON() {
		for _, m := range state.Masters {
			s.json(map[string]any{"address": m.JournalAddress, "available": m.Available, "leader": m.Leader, "vote": !m.Learner})
		}
		return nil
	}
	s.printf("Journal domain\t: MASTER\n")
	s.printf("Quorum size\t: %d\n", voters)
	s.printf("STATE\t\tSERVER ADDRESS\n")
	for _, m := range state.Masters {
		word, remark := "UNAVAILABLE", ""
		if m.Available {
			word = "AVAILABLE"
		}
		if m.Learner {
			remark = " (no vote yet)"
		}
		s.printf("%s\t %s%s\n", word, m.JournalAddress, remark)
	}
	return nil
}

const (
	votePause   = 200 * time.Millisecond
	learnerGone = time.Minute // for which a new master may be out of the leader's reach
)

// awaitVote returns when a new master votes, and every master that answers knows it: one that does not would not ask for its vote.
// The copy of the journal may take long, so there is no limit while the new master answers the leader.
func awaitVote(ctx context.Context, c cluster, addr string) error {
	for heard := time.Now(); ; {
		state, err := doctor.Leading(ctx, c)
		if err != nil {
			return err
		}
		added, member := memberAt(state, addr)
		switch {
		case !member:
			return faultf("quorum", addr, syscall.ENOENT, "%s was removed from the quorum before it had a vote", addr)
		case !added.Learner && allKnowVoter(ctx, c, state, addr):
			return nil
		case added.Available:
			heard = time.Now()
		case time.Since(heard) > learnerGone:
			return faultf("quorum", addr, syscall.EHOSTUNREACH, "%s was added, but has stopped answering and cannot vote. See its log; it gets its vote when it is back", addr)
		}
		if !retry.Sleep(ctx, votePause) {
			return faultf("quorum", addr, syscall.EINTR, "interrupted; %s has no vote yet, and goes on copying the journal", addr)
		}
	}
}

func allKnowVoter(ctx context.Context, c cluster, state client.Cluster, addr string) bool {
	return !slices.ContainsFunc(state.Masters, func(m client.Master) bool {
		if !m.Available {
			return m.JournalAddress == addr
		}
		its, err := c.ClusterOf(ctx, m.Address)
		added, member := memberAt(its, addr)
		return err == nil && (!member || added.Learner)
	})
}

func memberAt(state client.Cluster, addr string) (m client.Master, found bool) {
	i := slices.IndexFunc(state.Masters, func(m client.Master) bool { return m.JournalAddress == addr })
	if i < 0 {
		return m, false
	}
	return state.Masters[i], true
}

func rejoinVerb() verb {
	return verb{
		name: "rejoin", args: "[-address HOST:PORT -cluster ID]", summary: "have a master give up its journal and join the other masters",
		about: "With -address and -cluster, as doctor prints them, a running master of another cluster sets its journal aside and joins. Nothing is deleted. " +
			"Without them it deletes the data of this host's master: one whose journal is damaged, whose state differs from the others, or which was removed. Stop it first. " +
			"The command fails unless another master leads, because that master must have the data. After its start the master copies the journal " +
			"from the others, and then gets a vote.",
		examples: []string{"goosefs fsadmin journal rejoin -address m2:9200 -cluster 1f0c5a7be3d29480", "goosefs fsadmin journal rejoin"},
		flags: func() []cli.Flag {
			return []cli.Flag{addressFlag("address for clients of a running master, HOST:PORT"), &cli.StringFlag{Name: "cluster", Usage: "id of the cluster that it is to leave"}}
		},
		run: runRejoin,
	}
}

func runRejoin(ctx context.Context, s *session) error {
	if s.flags.IsSet("address") || s.flags.IsSet("cluster") {
		return rejoinRunning(ctx, s, s.flags.String("address"), s.flags.String("cluster"))
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	leader, err := c.Leader(ctx)
	if err != nil {
		return fmt.Errorf("no other master leads, so nothing is deleted: this may be the only copy of the data: %w", err)
	}
	if err := s.env.formatMaster(s.flags, s.out); err != nil {
		return err
	}
	return s.printf("%s leads. Start the master here: it joins again.\n", leader)
}

func rejoinRunning(ctx context.Context, s *session, master, id string) error {
	if master == "" || id == "" {
		return usagef("give both -address and -cluster; goosefs fsadmin doctor prints the whole command")
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	if err := c.Rejoin(ctx, master, id); err != nil {
		return err
	}
	return s.printf("%s sets its journal aside and joins the other masters. Its log names the folders; goosefs fs masterInfo shows when it has joined.\n", master)
}
