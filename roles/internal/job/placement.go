package job

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// maxHosts bounds what is allocated for the lists in a launcher's variables.
const maxHosts = 1 << 16

// Placement is the position of a task in its job.
type Placement struct {
	Job   string   // the same in all tasks, and in no other job that runs now; empty without a launcher
	Hosts []string // their names in messages
	First string   // the launcher's name for the first host
	Host  int      // index in Hosts
	Tasks int      // on this host
	Task  int      // index among them
}

// Alone is the placement of a task that no launcher has started.
func Alone() Placement { return Placement{Hosts: []string{"this host"}, Tasks: 1} }

// Detect reads a placement from the variables of torchrun or Slurm. torchrun takes precedence, because srun may start it, but not the reverse.
func Detect(getenv func(string) string) (Placement, error) {
	v := &variables{getenv: getenv}
	ranked := getenv("RANK") != "" && getenv("WORLD_SIZE") != "" && getenv("MASTER_ADDR") != ""
	p := Alone()
	switch step := slurmStep(v); {
	case ranked && (step == "" || getenv("TORCHELASTIC_RUN_ID") != ""): // scripts for srun set the others for PyTorch
		p = fromTorchrun(v)
	case step != "":
		p = fromSlurm(v, step)
	}
	if v.err == nil && (p.Host >= len(p.Hosts) || p.Task >= p.Tasks) {
		v.err = fmt.Errorf("the launcher's variables contradict each other: this is host %d of %d, and task %d of %d on it, counted from 0", p.Host, len(p.Hosts), p.Task, p.Tasks)
	}
	if v.err != nil {
		return Placement{}, fmt.Errorf("%w; --standalone ignores the launcher", v.err)
	}
	return p, nil
}

// slurmStep returns the step that srun has started. A batch script has none, and the shell of salloc has a reserved number.
func slurmStep(v *variables) string {
	const firstReserved = 0xfffffff0
	_, step := v.text("SLURM_STEP_ID", "SLURM_STEPID")
	if n, err := strconv.ParseUint(step, 10, 32); err != nil || n >= firstReserved {
		return ""
	}
	return step
}

func fromSlurm(v *variables, step string) Placement {
	_, id := v.text("SLURM_JOB_ID", "SLURM_JOBID")
	p := Placement{Job: "slurm " + v.getenv("SLURM_CLUSTER_NAME") + " " + id + "." + step, Host: v.number("SLURM_NODEID", 0, 0), Task: v.number("SLURM_LOCALID", 0, 0), Tasks: 1}
	name, list := v.text("SLURM_STEP_NODELIST", "SLURM_JOB_NODELIST", "SLURM_NODELIST")
	var err error
	if p.Hosts, err = expandHostList(list); err != nil {
		v.fail(name, err)
		return p
	}
	p.First = p.Hosts[0]
	if name, counts := v.text("SLURM_STEP_TASKS_PER_NODE", "SLURM_TASKS_PER_NODE"); counts != "" {
		p.Tasks, err = tasksOn(counts, p.Host)
		v.fail(name, err)
	}
	return p
}

// tasksOn reads the count of one host from a list such as 2(x3),1.
func tasksOn(counts string, host int) (int, error) {
	for entry := range strings.SplitSeq(counts, ",") {
		count, repeat, _ := strings.Cut(strings.TrimSuffix(entry, ")"), "(x")
		tasks, err := strconv.Atoi(count)
		hosts, errRepeat := strconv.Atoi(cmp.Or(repeat, "1"))
		if err != nil || errRepeat != nil {
			return 0, errors.New("want a list such as 2(x3),1")
		}
		if host -= hosts; host < 0 {
			return tasks, nil
		}
	}
	return 0, errors.New("it has no entry for this host")
}

func fromTorchrun(v *variables) Placement {
	first, tasks, rank := v.getenv("MASTER_ADDR"), v.number("LOCAL_WORLD_SIZE", 1, 1), v.number("RANK", 0, 0)
	p := Placement{
		Job:   "torchrun " + v.getenv("TORCHELASTIC_RUN_ID") + " " + first + ":" + v.getenv("MASTER_PORT"),
		First: first, Host: v.number("GROUP_RANK", 0, rank/tasks), Tasks: tasks, Task: v.number("LOCAL_RANK", 0, rank%tasks),
	}
	for i := range min(v.number("GROUP_WORLD_SIZE", 1, v.number("WORLD_SIZE", 1, 1)/tasks), maxHosts) {
		p.Hosts = append(p.Hosts, "node "+strconv.Itoa(i))
	}
	return p
}

// variables reads an environment, and keeps the first error.
type variables struct {
	getenv func(string) string
	err    error
}

// text returns the first of the variables that is set, or else the first name.
func (v *variables) text(names ...string) (name, value string) {
	for _, name := range names {
		if value := strings.TrimSpace(v.getenv(name)); value != "" {
			return name, value
		}
	}
	return names[0], ""
}

func (v *variables) number(name string, least, unset int) int {
	_, text := v.text(name)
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
