package run

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// The variables of a launcher, such as srun, torchrun or mpirun, say which job a task belongs to. [DetectLauncher] reads them.

// maxHosts bounds what is allocated for the lists in a launcher's variables, and maxSlots the size of a job.
const (
	maxHosts = 1 << 16
	maxSlots = 1 << 20
)

// Placement is the position of a task in its job.
//
// A job has Size slots, which are hosts or ranks, whichever its launcher counts. The job is complete when each slot has a task. The host of
// slot 0 is its first.
type Placement struct {
	Launcher string // empty: none has started the task
	// Job is the same in all tasks, and in no other job that runs now. Processes that a job leaves behind may be killed when it ends.
	Job        string
	Size, Slot int
	Hosts      []string // by slot; nil: the launcher does not name them
	ByRank     bool     // the slots are ranks
	First      string   // an address of the first host; may be empty
	Rank       string   // tells a task's next run from that of another task on the host; may be empty

	Apart    string // why the hosts cannot find each other, although there may be several
	Unique   bool   // no later job has the same Job
	Optional bool   // the hosts often have no folder in common, so the job goes on without one
	FailFast bool   // the launcher ends or restarts all tasks when one fails
}

// Alone is the placement of a task that no launcher has started.
func Alone() Placement { return Placement{Size: 1} }

// OnOneHost returns the placement of a task that does not look for its job's other hosts.
func (p Placement) OnOneHost() Placement {
	p.Size, p.Slot, p.Hosts = 1, 0, nil
	return p
}

// Name returns what messages call a slot.
func (p Placement) Name(slot int) string {
	switch {
	case p.Hosts != nil:
		return p.Hosts[slot]
	case p.ByRank:
		return "rank " + strconv.Itoa(slot)
	}
	return "node " + strconv.Itoa(slot)
}

// DetectLauncher reads a placement from an environment.
func DetectLauncher(getenv func(string) string) (Placement, error) {
	v := &variables{getenv: getenv}
	for _, l := range table() {
		if !l.started(v) {
			continue
		}
		p := l.read(v)
		if v.err == nil && (p.Slot >= p.Size || p.Size > maxSlots) {
			v.err = fmt.Errorf("the variables of %s contradict each other: this is number %d of %d, counted from 0", l.name, p.Slot, p.Size)
		}
		if v.err != nil {
			return Placement{}, fmt.Errorf("%w; --standalone ignores the launcher", v.err)
		}
		if p.Launcher, p.Job = l.name, l.name+" "+p.Job; p.Size == 1 {
			p.Apart = ""
		} else if p.Apart != "" {
			p = p.OnOneHost()
		}
		return p, nil
	}
	p := Alone()
	if id := slurmJob(v); id != "" { // a batch script, or the shell of salloc
		p.Job = "Slurm " + id
	}
	return p, nil
}

// launcher is a row of the table.
type launcher struct {
	name    string
	started func(*variables) bool // reports whether it has started the task
	read    func(*variables) Placement
}

// table lists the launchers that goosefs knows. A task inherits the variables of all launchers above it, so the innermost come first.
// docs/guides/jobs.md has the same rows.
func table() []launcher {
	all := func(names ...string) func(*variables) bool {
		return func(v *variables) bool { return v.has(names...) }
	}
	return []launcher{
		{"torchrun", all("TORCHELASTIC_RUN_ID", "RANK", "WORLD_SIZE", "MASTER_ADDR"), fromTorchrun},
		{"DeepSpeed", all("CROSS_RANK", "CROSS_SIZE", "MASTER_ADDR"), fromDeepSpeed},
		{"Open MPI", all("OMPI_COMM_WORLD_RANK", "OMPI_COMM_WORLD_SIZE"), fromOpenMPI},
		{"MPICH", all("MPI_LOCALNRANKS"), fromMPICH},
		{"Slurm", func(v *variables) bool { return slurmStep(v) != "" }, fromSlurm},
		{"PyTorchJob", all("PET_NNODES"), fromPyTorchJob},
		{"JAXJob", all("COORDINATOR_ADDRESS", "NUM_PROCESSES", "PROCESS_ID"), fromJAXJob},
		{"TFJob", all("TF_CONFIG"), fromTFJob},
		{"PyTorch", all("RANK", "WORLD_SIZE", "MASTER_ADDR"), fromTorchrun}, // scripts for srun set these, too
	}
}

func fromTorchrun(v *variables) Placement {
	first, id := v.text("MASTER_ADDR"), v.text("TORCHELASTIC_RUN_ID")
	perHost, rank := v.number("LOCAL_WORLD_SIZE", 1, 1), v.number("RANK", 0, 0)
	return Placement{
		Job: strings.TrimSpace(id + " " + first + ":" + v.text("MASTER_PORT")), First: first, Rank: strconv.Itoa(rank),
		Size: v.number("GROUP_WORLD_SIZE", 1, v.number("WORLD_SIZE", 1, 1)/perHost), Slot: v.number("GROUP_RANK", 0, rank/perHost),
		FailFast: id != "",
	}
}

func fromDeepSpeed(v *variables) Placement {
	first := v.text("MASTER_ADDR")
	return Placement{
		Job: first + ":" + v.text("MASTER_PORT"), First: first, Rank: v.text("RANK"),
		Size: v.number("CROSS_SIZE", 1, 1), Slot: v.number("CROSS_RANK", 0, 0), FailFast: true,
	}
}

// fromOpenMPI counts ranks, since version 5 numbers no hosts. Slurm's step is of no use: it lacks the host of mpirun.
func fromOpenMPI(v *variables) Placement {
	p := Placement{
		Rank: v.text("OMPI_COMM_WORLD_RANK"), Size: v.number("OMPI_COMM_WORLD_SIZE", 1, 1), Slot: v.number("OMPI_COMM_WORLD_RANK", 0, 0),
		ByRank: true, Optional: true, FailFast: true,
	}
	// The namespace of version 4 has only 16 bits that vary. mpirun's address tells such jobs apart.
	id := v.text("PMIX_NAMESPACE", "OMPI_MCA_ess_base_jobid")
	if p.Job = strings.Join(strings.Fields(slurmJob(v)+" "+id+" "+v.text("OMPI_MCA_orte_hnp_uri")), " "); p.Job == "" {
		p.Apart = "Open MPI does not name the job in PMIX_NAMESPACE"
	}
	if v.number("OMPI_COMM_WORLD_LOCAL_SIZE", 1, 1) == p.Size {
		p = p.OnOneHost()
	}
	return p
}

// fromMPICH relies on Slurm, which runs a proxy of Hydra on each host that has ranks. Hydra itself names neither the job nor its hosts.
func fromMPICH(v *variables) Placement {
	p := Placement{Size: 2, Apart: "outside of Slurm, MPICH does not name the job and its hosts"}
	switch local := v.number("MPI_LOCALNRANKS", 1, 1); {
	case slurmStep(v) != "":
		p = fromSlurm(v)
	case local == v.number("PMI_SIZE", 1, 0):
		p = Alone()
	}
	if p.Job == "" {
		p.Job = slurmJob(v)
	}
	p.Rank, p.FailFast = v.text("PMI_RANK", "PMI_ID"), true
	return p
}

// slurmJob returns the id of the allocation; "" outside of one.
func slurmJob(v *variables) string {
	id := v.text("SLURM_JOB_ID", "SLURM_JOBID")
	if cluster := v.text("SLURM_CLUSTER_NAME"); cluster != "" && id != "" {
		return cluster + "/" + id
	}
	return id
}

// slurmStep returns the step that srun has started. A batch script has none, and the shell of salloc has a reserved number.
func slurmStep(v *variables) string {
	const firstReserved = 0xfffffff0
	step := v.text("SLURM_STEP_ID", "SLURM_STEPID")
	if n, err := strconv.ParseUint(step, 10, 32); err != nil || n >= firstReserved {
		return ""
	}
	return step
}

func fromSlurm(v *variables) Placement {
	name, list := v.find("SLURM_STEP_NODELIST", "SLURM_JOB_NODELIST", "SLURM_NODELIST")
	hosts, err := expandHostList(list)
	if v.fail(name, err); err != nil {
		return Placement{}
	}
	kills := v.text("SLURM_KILL_BAD_EXIT")
	return Placement{
		Job: slurmJob(v) + "." + slurmStep(v), Hosts: hosts, First: hosts[0], Rank: v.text("SLURM_LOCALID"),
		Size: len(hosts), Slot: v.number("SLURM_NODEID", 0, 0), Unique: true, FailFast: kills != "" && kills != "0",
	}
}

// fromPyTorchJob is for a pod of Kubeflow's PyTorchJob or TrainJob that has not started torchrun yet. Its WORLD_SIZE counts processes.
func fromPyTorchJob(v *variables) Placement {
	first := v.text("PET_MASTER_ADDR", "MASTER_ADDR")
	least, most, elastic := strings.Cut(v.text("PET_NNODES"), ":")
	switch {
	case least == "1" && (!elastic || most == "1"):
		return Alone()
	case elastic && least != most || first == "" || !v.has("PET_NODE_RANK"):
		return Placement{Size: 2, Apart: "the pods of an elastic PyTorchJob have no numbers until torchrun has started"}
	}
	size, err := strconv.Atoi(least)
	v.fail("PET_NNODES", err)
	return pod(first+":"+v.text("PET_MASTER_PORT", "MASTER_PORT"), first, size, v.number("PET_NODE_RANK", 0, 0))
}

func fromJAXJob(v *variables) Placement {
	address := v.text("COORDINATOR_ADDRESS")
	first, _, _ := strings.Cut(address, ":")
	return pod(address+":"+v.text("COORDINATOR_PORT"), first, v.number("NUM_PROCESSES", 1, 1), v.number("PROCESS_ID", 0, 0))
}

// fromTFJob counts the chief and the workers. Parameter servers and evaluators often run another command.
func fromTFJob(v *variables) Placement {
	var config struct {
		Cluster map[string][]string
		Task    struct {
			Type  string
			Index int
		}
	}
	var members []string
	slot := -1
	if json.Unmarshal([]byte(v.text("TF_CONFIG")), &config) == nil {
		for _, kind := range []string{"chief", "master", "worker"} {
			if of := config.Cluster[kind]; kind == config.Task.Type && 0 <= config.Task.Index && config.Task.Index < len(of) {
				slot = len(members) + config.Task.Index
			}
			members = slices.Concat(members, config.Cluster[kind])
		}
	}
	if slot < 0 {
		return Placement{Size: 2, Apart: "TF_CONFIG does not list this task as the chief or a worker"}
	}
	first, _, _ := strings.Cut(members[0], ":")
	return pod(members[0], first, len(members), slot)
}

// pod is the placement of a pod of Kubeflow.
func pod(job, first string, size, slot int) Placement {
	return Placement{Job: job, First: first, Size: size, Slot: slot, Optional: true, FailFast: true}
}

// variables reads an environment, and keeps the first error.
type variables struct {
	getenv func(string) string
	err    error
}

// find returns the first of the variables that is set, or else the first name.
func (v *variables) find(names ...string) (name, value string) {
	for _, name := range names {
		if value := strings.TrimSpace(v.getenv(name)); value != "" {
			return name, value
		}
	}
	return names[0], ""
}

// text returns the value of the first of the variables that is set.
func (v *variables) text(names ...string) string {
	_, value := v.find(names...)
	return value
}

// has reports whether all of the variables are set.
func (v *variables) has(names ...string) bool {
	for _, name := range names {
		if v.text(name) == "" {
			return false
		}
	}
	return true
}

func (v *variables) number(name string, least, unset int) int {
	text := v.text(name)
	n, err := strconv.Atoi(text)
	if err == nil && n >= least {
		return n
	}
	if text != "" {
		v.fail(name, fmt.Errorf("want a number of at least %d", least))
	}
	return unset
}

func (v *variables) fail(name string, err error) {
	if v.err == nil && err != nil {
		v.err = fmt.Errorf("%s=%q: %w", name, v.getenv(name), err)
	}
}

var errHostList = errors.New("want a list of hosts such as gpu[01-03,07],cpu1")

// expandHostList expands a list in Slurm's notation, in order. The result is not empty.
func expandHostList(list string) (hosts []string, err error) {
	patterns := regexp.MustCompile(`(?:[^,\[\]]|\[[^\[\]]*\])+`).FindAllString(list, -1)
	if len(patterns) == 0 || strings.Join(patterns, ",") != list {
		return nil, errHostList
	}
	for _, pattern := range patterns {
		if hosts, err = appendHosts(hosts, pattern); err != nil {
			return nil, err
		}
	}
	return hosts, nil
}

// appendHosts expands the first brackets of a pattern, and then the others. Numbers are as wide as the first of their range.
func appendHosts(hosts []string, pattern string) ([]string, error) {
	prefix, rest, found := strings.Cut(pattern, "[")
	if len(hosts) == maxHosts {
		return nil, fmt.Errorf("it has more than %d hosts", maxHosts)
	}
	if !found {
		return append(hosts, pattern), nil
	}
	ranges, suffix, _ := strings.Cut(rest, "]")
	for r := range strings.SplitSeq(ranges, ",") {
		low, high, isRange := strings.Cut(r, "-")
		if !isRange {
			high = low
		}
		from, err := strconv.ParseUint(low, 10, 63)
		to, errTo := strconv.ParseUint(high, 10, 63)
		if err != nil || errTo != nil || to < from {
			return nil, errHostList
		}
		for n := from; n <= to; n++ {
			if hosts, err = appendHosts(hosts, fmt.Sprintf("%s%0*d%s", prefix, len(low), n, suffix)); err != nil {
				return nil, err
			}
		}
	}
	return hosts, nil
}
