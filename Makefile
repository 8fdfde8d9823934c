# make test needs only Go. make test-all also runs the rest: it installs what that needs where it may (as root, on Debian), and otherwise
# skips. With GOOSEFS_TEST_ALL=1 it fails at any skip that test/skips.txt does not expect.

GO ?= go
# All but the race detector builds with the same settings, so that each package is compiled once.
export CGO_ENABLED = 0
export GOFLAGS := $(GOFLAGS) -trimpath
TOOLS := $(CURDIR)/bin
RESULTS := $(TOOLS)/results
BEGAN := $(shell date +%s.%N)
TESTING := check test test-rest quick stress
# Compilers and linters take a fifth less time with this. Tests run with the default.
$(TESTING): export GOGC = 400
# Large libraries of the operator and the test tools, which spend little time in them. They compile faster without inlining. The program
# has none of them, so the tests reuse all that make build has compiled.
BULKY := k8s.io sigs.k8s.io $(addprefix github.com/,Azure/go-ntlmssp ProtonMail andybalholm aws/aws-sdk-go-v2/service/iam aws/aws-sdk-go-v2/service/s3 \
	chromedp go-git google/gnostic-models hashicorp/vault-client-go nats-io segmentio)
$(TESTING): export GOFLAGS += $(foreach library,$(BULKY),'-gcflags=$(library)/...=-dwarf=false -l')
# The program that tests run. It is linked once for all stages.
PROGRAM := $(TOOLS)/test/goosefs
$(TESTING): export GOOSEFS_TEST_BINARY ?= $(PROGRAM)
# How a stage runs tests: tools/suite sets TESTFLAGS=-json, and reads the results. check vets them.
GOTEST = $(GO) test -vet=off -count=1 $(TESTFLAGS)
TEST = $(GOTEST) -exec 'env -u GOGC'

.PHONY: build jar packages image release test test-all test-rest announce suite program short short-mounts short-rest stress short-modules pages long long-mounts long-modules quick clients compile format check unit race race-mounts sim mutants writeback writeback-profiles chaos half-dead plug write-chaos shared-mounts coherence queue mount-chaos failover eviction test-clients test-stores test-hadoop systemd old-kernels test-kubernetes kubernetes-upgrade upgrade record prepare generate generated tools bench bench-long bench-clients bench-full-disk bench-listing bench-transfers microbench clean

# The version of the program itself. A release is built with VERSION=0.8.0.
VERSION ?= $(shell sed -n 's/^var release = "\(.*\)"/\1/p' main.go)

COMMIT := $(shell git describe --always --dirty --abbrev=40 --exclude '*' 2>/dev/null)
DATE := $(shell git log -1 --format=%cI 2>/dev/null)
export STAMP = -X main.release=$(VERSION) -X main.commit=$(COMMIT) -X main.date=$(DATE)

build:
	$(GO) build -ldflags "$(STAMP)" -o goosefs .

# jar writes the Hadoop file system to bin/goosefs-hadoop.jar; needs Maven and a JDK, as packages does.
jar:
	tools/jar

# packages writes packages for Debian and Red Hat and archives to dist, for amd64 and arm64.
packages:
	tools/packages $(VERSION)

# image writes an OCI archive for amd64 and arm64 to dist, and reads it back; needs only Go. It adds a shell and the jar where it
# can: EXTRAS="shell jar" requires them, and EXTRAS=none leaves them out.
image:
	tools/image $(VERSION)

# release writes the packages, the image and their checksums to dist.
release: packages
	$(MAKE) image EXTRAS="shell jar"
	cd dist && sha256sum goosefs* >SHA256SUMS

# The steps of make test and of the rest. In "a,b+c", b runs after a, and c beside both. STEPS="unit race" runs other stages instead.
# tools/lacks says which stages a machine cannot run, and test/inputs.txt what each depends on.
# Stages that mostly wait run beside those that compute. systemd and test-kubernetes cannot share a step: both write to dist. The busiest
# test of Kubernetes comes last, when the other lanes have ended.
SHORT = short
REST = short-mounts,short-rest,prepare,clients+pages,short-modules \
	long-mounts,long,race+test-hadoop,test-clients,race-mounts+systemd,long-modules,old-kernels \
	test-kubernetes+upgrade,sim
SUITE = $(TOOLS)/suite -make tools/stage -lacks tools/lacks -skips test/skips.txt -results $(RESULTS) -limit $(or $(LIMIT),0) $(if $(filter 1,$(GOOSEFS_TEST_ALL)),-strict)
LEFT = make test-all runs the skipped tests, the suites of whole clusters, linters, the race detector, clients, Hadoop, systemd, Kubernetes and upgrades

test: suite program
	@$(SUITE) $(or $(STEPS),-left '$(LEFT)' -packages $(words $(FIRST_PACKAGES)) $(SHORT))

test-all: announce
	@$(if $(STEPS),,$(MAKE) --no-print-directory check)
	@$(MAKE) --no-print-directory -j1 --keep-going test $(if $(STEPS),,test-rest) REUSE=

# test-rest goes on where make test has ended, and reports on both. It records the stages that pass. With REUSE=1 it leaves out those that
# have passed on this machine with the same inputs.
test-rest: announce suite program
	@$(SUITE) -after $(SHORT) -inputs test/inputs.txt -began $(BEGAN) $(if $(filter 1,$(REUSE)),-reuse) $(or $(STEPS),$(REST))

announce:
	@tools/prepare --dry-run

suite:
	$(if $(word 2,$(CURDIR)),$(error the tests cannot run in a folder whose path has a space: $(CURDIR)))
	@cd tools && $(GO) build -o $(TOOLS)/ ./suite

program:
	@echo "== building the program"
	@$(GO) build -ldflags '-s -w' -o $(PROGRAM) .

# The packages that take longest start first, so that none is left alone at the end. Most tests wait, so more packages run at once than
# there are processors.
SLOWEST = ./test/write ./test/mount ./roles/master ./raftlog ./roles/wiretest ./test/e2e ./roles/worker ./blockcache ./metastore
AT_ONCE = -p $(shell echo $$(($$(nproc) + 2))) -parallel 8

# make test may take twice the CPU time of make build. So it leaves out these packages, most of whose time goes to building and starting whole
# clusters. A few tests of test/e2e start real ones.
LATER = ./test/% ./roles/master ./roles/wiretest ./roles/rolestest ./roles/proxy ./roles/bench ./roles/internal/secrecy ./ufs/cosn ./ufs/hdfs ./ufs/hf ./ufs/web
ANYWAY = ./test/e2e ./test/writeback
TESTED = $(SLOWEST) $(filter-out $(SLOWEST),$(patsubst goosefs%,.%,$(shell $(GO) list -find -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./...)))
FIRST_PACKAGES = $(ANYWAY) $(filter-out $(LATER),$(TESTED))

# The later tests come in two halves, so that a change of the mount need not run the other. The stages *-mounts have the packages whose
# tests import fuse or a package below it, or have the program mount.
MOUNT_USERS = . ./fuse ./fuse/% ./shell ./roles $(addprefix ./roles/,bench csi internal/console internal/guard internal/join internal/secrecy standalone systemd up) \
	$(addprefix ./test/,baddisk chaos e2e history kernels mount released rights snapshots speed upgrade)
mounts_of = $(filter $(MOUNT_USERS),$1)
others_of = $(filter-out $(MOUNT_USERS),$1)

# The short stages are the tests that need only Go: of this module, and of the others. A test that lacks something skips.
short short-mounts short-rest short-modules: export GOOSEFS_TEST_ALL =
short: PACKAGES = $(FIRST_PACKAGES)
short-mounts: PACKAGES = $(call mounts_of,$(filter-out $(FIRST_PACKAGES),$(TESTED)))
short-rest: PACKAGES = $(call others_of,$(filter-out $(FIRST_PACKAGES),$(TESTED)))
short short-mounts short-rest:
	@$(TEST) -short -timeout 20m $(AT_ONCE) $(PACKAGES)

short-modules:
	@for module in $$(tools/modules '*_test.go' | grep -vx '[.]'); do (cd $$module && $(TEST) -short -timeout 20m -p 1 ./...) || failed=1; done; exit $${failed:-0}

# pages has the tests of the manual that make test leaves out.
pages:
	@$(TEST) -run '^Test(HeadlineIsCurrent|ReportUpdatesHeadline|PageHasPlaceForEachPart)$$' ./test/speed

# The long stages run the tests that the short ones have skipped, but not in the packages that have a stage of their own. The checksum of
# the list is in the recipe, so that a pass is reused only for the same list.
OWN_STAGE = ^goosefs/(test/(clients|hosts|sim|upgrade)|kubernetes/test(/sanity)?)$$
skipped_in = grep -hE '^goosefs($(subst $() ,|,$(patsubst .%,%/?,$(strip $1)))) ' $(2:%=$(RESULTS)/%.skipped)
long-mounts: LIST = $(call skipped_in,$(call mounts_of,$(TESTED)),short short-mounts)
long: LIST = $(call skipped_in,$(call others_of,$(TESTED)),short short-rest)
long-modules: LIST = cat $(RESULTS)/short-modules.skipped
long-mounts long: LONG_AT_ONCE = -p 3 -parallel 8
long-mounts long long-modules:
	@$(LIST) >$(RESULTS)/$@.list # $(shell $(LIST) | cksum)
	@START_WITH='^goosefs/(test/(e2e|chaos|mount)|ufs/(hdfs|s3))$$' tools/skipped $(RESULTS)/$@.list '$(OWN_STAGE)' $(GOTEST) -timeout 20m $(LONG_AT_ONCE)

# quick is the loop of a contributor: gofmt and the short tests, without root and installations. It leaves out the packages whose tests are
# mostly whole clusters. Go runs only those packages again that a change touches.
CLUSTERS = ^goosefs/(test/.*|roles/master|roles/wiretest|ufs/hdfs)$$
quick: format program
	@$(GO) test -short $(TESTFLAGS) $$($(GO) list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./... | grep -Ev '$(CLUSTERS)')
	cd kubernetes && $(GO) test -short $(TESTFLAGS) ./plan ./cacheruntime

# stress repeats the tests of PKG=./fuse beside a busy loop for each processor, until one fails: 20 times, or COUNT=100. RUN=Name chooses
# tests, and TESTFLAGS=-short or -race goes to go test.
stress: program
	@CGO_ENABLED=$(if $(filter -race,$(TESTFLAGS)),1,0) tools/stress $(or $(COUNT),20) $(TEST) -failfast -timeout 20m -run '$(value RUN)' $(or $(PKG),$(error name the packages, as in: make stress PKG=./fuse))

prepare:
	@tools/prepare
	@tools/hadoop

# clients installs GooseFS's own clients below bin/clients, for test-clients and the tests of buckets.
clients:
	tools/clients

# compile fills Go's cache with what both unit and check need. Side by side, each would compile it.
compile:
	$(GO) list -export -deps -test ./... >/dev/null
	cd kubernetes && $(GO) list -export -deps -test ./... >/dev/null

# check is the gate: all that needs no running. It stops at the first finding, and begins with what needs no build.
check: format
	@$(MAKE) --no-print-directory tools generated
	tools/lint

format:
	@tools/lint format

# unit runs the short and the long tests of every module in one pass. Those of the operator start API servers, and need no root.
unit:
	@$(TEST) -timeout 20m $(SLOWEST) $$($(GO) list ./... | grep -v -e /test/sim -e /test/clients); failed=$$?; \
	for module in $$(tools/modules '*_test.go' | grep -vx '[.]'); do (cd $$module && $(TEST) -timeout 20m ./...) || failed=1; done; exit $$failed

# The race detector takes the short tests of every package of the main module but these. Of roles/master and test/mount it runs chosen tests,
# since it takes five times as long. test/e2e and test/chaos test processes that are built without it, and the others replay seeds for minutes.
# make race RACE=./... runs all short tests of some packages.
NO_RACE := ./roles/master ./test/mount ./test/e2e ./test/chaos ./test/sim ./test/writeback
RACE_PACKAGES = $(filter-out $(NO_RACE),$(TESTED))
# It skips the tests that have one goroutine, and some of the slowest.
RACE_SKIPPED := TruncatedAnywhere EveryFlippedBitOfTheIndexIsNoticed AThousandFlippedBitsOfTheData TheHotSetSurvivesAScan \
	OrdersRankEachBlockOnce Traces Model RandomObjects RandomWriteBack Transcripts SameLogSameResults ListingAmongRandomCommands \
	ListingsAreThoseOfS3 EpochsBesidePinnedBlocks ANewDatasetThatFitsIsFetchedTwiceAtMost NightlySnapshots \
	Code MessagesNameRealPages PagesNameRealTests TroubleshootingHasRealMessages Seeds AccessPatterns CrowdOfMounts SlowWatcher ManyFiles CheckFindsEachDefect \
	RenameLarge LargeDirectory HostileFileCalls EveryCallAsEveryCaller WaitingReadsLeaveAWorkerThatIsCutOff ReadsWaitOutAnOutageOfAllHosts
RACE_MASTER := ParallelWalkInAnyOrder PagesHaveEachNameOnce ManyAsk ManyChanges OneOfManyMakesIt OneLookForAll LooksDoNotUndoChanges LoadTreeIsShared \
	ChangesDuringLoadTree Invalidation.* LeadersComeAndGo LeaderDiesInTheMiddle LeadersFinishMoves BackupWhileWritesGoOn Grow Snapshot \
	TransportOutlivesItsPeer .*Locks.* CanceledRecall Reload SourcesOpenAndClose SickMountSlowsNobody BlocksGo Copies BacklogIsBounded \
	ReadOnlyStopsRunningWork UpdateMount SecretsAreSealed AuditLog
RACE_MOUNT := SharedMounts SharedPages HeldRecords TruncationsInTurns BusyRivals RandomCalls LocksHoldAcrossMounts ExclusiveFilesOfTwoHosts \
	PageIsWrittenDuringAPatch SilentHost LateTruncationKeepsAcknowledgedWrites TreeIsPrefetched DirectWritesReachReaders NoZerosInATruncatedLog \
	OpenMeetsAWriteOfItsHost RenameReachesABusyDirectory ManyHostsReadOneFile PackedFilesAreRepairedAndFreed Direct \
	ReadersOfChangingDirectories
pattern = '^Test($(subst $() ,|,$(strip $1)))$$'
# Under the detector sync.Pool drops buffers. Without the threshold it maps new shadow memory for each, which is slow.
RACE_TEST = CGO_ENABLED=1 GORACE="atexit_sleep_ms=0 clear_shadow_mmap_threshold=8388608 $$GORACE" $(TEST) -race -timeout 20m
RACE_SHORT = $(RACE_TEST) -short -skip $(call pattern,$(RACE_SKIPPED))
# The timers of one simulated clock share a context of the detector, and Go 1.26 crashes if two threads fire them at once. These packages have
# whole clusters on such a clock, so they get one thread. The detector goes by the order of events, and finds their races all the same.
RACE_ONE_THREAD := ./roles/rolestest
race:
ifdef RACE
	$(RACE_TEST) -short $(RACE)
else
	$(RACE_SHORT) $(call others_of,$(filter-out $(RACE_ONE_THREAD),$(RACE_PACKAGES))) || failed=1; \
	$(RACE_SHORT) -cpu 1 -parallel 4 $(RACE_ONE_THREAD) || failed=1; \
	$(RACE_TEST) -parallel 4 -run $(call pattern,$(RACE_MASTER)) ./roles/master && exit $${failed:-0}
endif

race-mounts:
	$(RACE_SHORT) $(call mounts_of,$(RACE_PACKAGES)) || failed=1; \
	$(RACE_TEST) -run $(call pattern,$(RACE_MOUNT)) ./test/mount -seeds 4 && exit $${failed:-0}

# sim simulates three masters: a share, or SEEDS=10000 seeds. mutants shows that it, writeback and queue would notice mistakes.
sim:
	$(TEST) -timeout 0 -run 'Test(Seeds$(if $(SEEDS),,|Mutants))$$' ./test/sim $(if $(SEEDS),-v -seeds $(SEEDS))
	$(TEST) ./test/sim/calls

mutants:
	$(GO) test -count=1 -timeout 0 -v -run 'TestMutants$$' ./test/sim -mutants
	$(GO) test -count=1 -timeout 0 -v -run 'TestMutants$$' ./test/writeback -mutants
	$(GO) test -count=1 -timeout 0 -v -run 'TestMutants$$' ./test/queue -mutants

# writeback checks the promises about writes against a model, for 5,000 seeds, or SEEDS=500, from FIRST=1 on, and for a fifth as many with
# early uploads and interrupted workers, and a tenth as many with files that fit nowhere, which needs root. unit runs a share.
writeback:
	$(GO) test -count=1 -timeout 0 -v -run 'TestSeeds$$' ./test/writeback -seeds $(or $(SEEDS),5000) -first $(or $(FIRST),1)
	$(GO) test -count=1 -timeout 0 -v -run 'TestUploads$$' ./test/writeback -seeds $$((($(or $(SEEDS),5000) + 4) / 5)) -first $(or $(FIRST),1)
	$(GO) test -count=1 -timeout 0 -v -run 'TestStreams$$' ./test/writeback -seeds $$((($(or $(SEEDS),5000) + 9) / 10)) -first $(or $(FIRST),1)

# writeback-profiles runs that model against the stand-in for each vendor's store, SEEDS times for each.
writeback-profiles:
	$(GO) test -count=1 -timeout 0 -run 'TestProfiles$$' ./test/writeback -seeds $(or $(SEEDS),500) -first $(or $(FIRST),1)

# test-clients has GooseFS's own clients, the Python package and the Rust crate, and OpenDAL, use clusters of real processes. It
# installs them below bin/clients.
test-clients: prepare clients
	$(TEST) -timeout 20m -skip '^Test(Hadoop|EveryTestRuns)' ./test/clients

# test-stores runs the suites of sources and of write-back, and an undelete, on Debian's Ceph and conda-forge's MinIO. It runs goosefs check on
# those and three more stores, and prints the findings. It installs the servers, for which it needs root.
test-stores: build
	tools/prepare --stores
	$(GO) test -count=1 -timeout 30m -v -run 'TestRealStores$$' ./test/snapshots -stores $(CURDIR)/goosefs

# test-hadoop has Hadoop's contract tests and Spark use clusters of real processes through the jar. It downloads them below bin/engines.
test-hadoop: prepare jar
	tools/hadoop engines
	$(TEST) -timeout 30m -run '^TestHadoop' ./test/clients

# systemd installs the package on four hosts, each a systemd in namespaces of its own, and runs a cluster there; needs root.
systemd:
	ARCHES=amd64 $(MAKE) packages
	$(TEST) -timeout 30m -v ./test/hosts -packages $(CURDIR)/dist -deaths 1

# plug has three joined hosts die with their disks, one after the other, in about 3 minutes; needs root. SEED=2 chooses another story.
plug: program
	$(GO) test -count=1 -v -run TestPullThePlug ./test/hosts -program $(abspath $(PROGRAM)) -seed $(or $(SEED),1)

# old-kernels runs a share of the tests with only the abilities of Linux 4.18, and one on Debian's kernel under emulation; needs root.
OLD_MOUNT := WritesAreLikeLocalOnes ChangesAreSeenOnAllMounts RandomCalls PathOfAMovedDirectory OpenFileLosesItsName MappingFollowsGrowth \
	OverwrittenFileStaysUntilClose FsyncByAnyDescriptor
MIMIC_TEST = $(GOTEST) -timeout 10m -exec 'env -u GOGC $(TOOLS)/mimic'
old-kernels:
	$(GO) build -o $(TOOLS)/ ./test/kernels/mimic
	$(MIMIC_TEST) -skip OnDebian ./test/kernels
	$(MIMIC_TEST) -run $(call pattern,$(OLD_MOUNT) VolumesOfPods JobsShareAMount) ./test/mount ./test/e2e
	GOOSEFS_TEST_EMULATE=1 $(TEST) -timeout 20m -run OnDebian ./test/kernels

# test-kubernetes builds the image, and runs the tests of driver and operator on a real Kubernetes of two nodes; needs root. As a stage it
# leaves out what other stages run.
test-kubernetes:
	TESTFLAGS='$(TESTFLAGS)' kubernetes/test/run $(VERSION) $(if $(filter -json,$(TESTFLAGS)),--after-unit)

# The commit of the previous release, the only one that upgrades host by host.
RELEASED := 25fc2cf

# kubernetes-upgrade builds the image of that release from git, and upgrades its operator while pods read: some minutes; needs root.
kubernetes-upgrade:
	kubernetes/test/upgrade $(VERSION) $(RELEASED)

# upgrade builds that release from git, and upgrades its clusters, host by host, while programs read and write: some minutes.
upgrade:
	$(TEST) -timeout 20m -v ./test/upgrade -released $(RELEASED)

# record has what GooseFS's own Python clients say to a cluster, and are answered, written down anew in roles/wiretest/testdata.
record:
	tools/clients
	$(GO) test -count=1 -run 'TestRecord$$' ./roles/wiretest -record $(CURDIR)/bin/clients

# chaos has real masters killed, cut off, paused and robbed of their disks, for an hour, or DURATION=10m; needs root. It
# prints a table of the results.
chaos:
	$(GO) test -count=1 -timeout 0 -v -run 'TestChaos$$' ./test/chaos -for $(or $(DURATION),1h)

# half-dead has clients read and doctor look while disks hang or are slow, processes are stopped and links work one way, in about 5 minutes; needs root.
half-dead:
	$(GO) test -count=1 -timeout 0 -v -run 'Test(HalfDead|Epochs)$$' ./test/chaos -half-dead '$(or $(FAULTS),.)'

# write-chaos has programs write through a mount to a folder and a bucket, for 15 minutes, or DURATION=1m, while processes are killed or
# paused and power is cut; needs root.
write-chaos: prepare
	$(GO) test -count=1 -timeout 0 -v -run 'TestWrites$$' ./test/chaos -writes $(or $(DURATION),15m)

# shared-mounts has programs work side by side on two mounts, for 1000 seeds, or SEEDS=50 from FIRST=1 on; needs root.
shared-mounts:
	$(GO) test -count=1 -timeout 0 -v -run 'Test(SharedMounts|SharedPages|BusyRivals|HeldRecords|PreparedFiles|TruncationsInTurns|NamesInTurns|ReadersOfChangingDirectories)$$' ./test/mount -seeds $(or $(SEEDS),1000) -first $(or $(FIRST),1)

# coherence simulates mounts that share files, for 2,000 seeds, or SEEDS=100, from FIRST=1 on. make test runs a share.
coherence:
	$(GO) test -count=1 -timeout 0 -v -run 'TestSeeds$$' ./test/coherence -seeds $(or $(SEEDS),2000) -first $(or $(FIRST),1)

# queue simulates mounts that hold grants and queue their changes, for 1,000 seeds, or SEEDS=100, from FIRST=1 on. make test runs a share.
queue:
	$(GO) test -count=1 -timeout 0 -v -run 'TestSeeds$$' ./test/queue -seeds $(or $(SEEDS),1000) -first $(or $(FIRST),1)

# mount-chaos has the processes of a mount killed, hung, starved of memory and upgraded every second, for 10 minutes, or DURATION=1m, while programs use
# the mount; needs root and Linux 6.9.
mount-chaos:
	GOOSEFS_TEST_MOUNT_FOR=$(or $(DURATION),10m) $(GO) test -count=1 -timeout 0 -v -run 'TestMountOutlivesItsProcesses$$' ./test/e2e

# failover kills the leader 100 times, or KILLS=20, and writes to docs/internals/performance.md how long nobody was answered.
failover:
	$(GO) test -count=1 -timeout 0 -v -run 'TestFailover$$' ./test/chaos -kills $(or $(KILLS),100) -docs $(CURDIR)/docs

# eviction writes the hit ratios of the eviction policies to docs/internals/performance.md.
eviction:
	$(GO) test -count=1 -v -run 'TestTraces$$' ./blockcache -docs $(CURDIR)/docs

# bench measures goosefs beside JuiceFS on Redis, rclone, s5cmd and the local disk: about 45 minutes on a quiet machine. Each part writes its table
# to docs/internals/performance.md when it ends, and with it the headline, the chart and the README's figures. A part that fails, is skipped or lacks a
# peer keeps its old table, and is named at the end. PARTS="Training Writes" chooses parts, and ROUNDS=1 the rounds of Training, Chores, Stored and
# Listing. QUICK=1 runs a small share of each, and MOUNT=rclone one mount: both only print. It needs root, and installs the peers below bin.
PARTS ?= Training Chores Workday Stored Listing Walkers Secured Cached First Writes Proxy
PART_LIMIT ?= 45m
bench: build
	test/speed/peers
	$(GO) test -vet=off -c -o $(TOOLS)/speed.test ./test/speed
	@cd test/speed; for part in $(PARTS); do \
		$(TOOLS)/speed.test -test.timeout $(PART_LIMIT) -test.v -test.run "^Test$$part\$$" -- -program $(CURDIR)/goosefs \
			$(if $(QUICK),-quick,$(if $(MOUNT),,-docs $(CURDIR)/docs)) $(if $(MOUNT),-mount "$(MOUNT)") $(if $(ROUNDS),-rounds $(ROUNDS)) 2>&1 | tee $(TOOLS)/bench-$$part.log; \
		grep -q "^--- PASS: Test$$part " $(TOOLS)/bench-$$part.log || failed="$$failed $$part"; \
	done; [ -z "$$failed" ] || { echo "failed or skipped:$$failed (see bin/bench-PART.log)"; exit 1; }

# bench-long runs the parts about scale, which take some fifteen minutes more.
bench-long:
	$(MAKE) bench PARTS="HugeFolder Memory"

# bench-clients has GooseFS's own Python clients write and read files of 64 MiB and 1 GiB through goosefs local, beside plain copies,
# and prints the table of docs/internals/performance.md: some three minutes. The disk of DIR=/tmp needs 10 GB.
bench-clients: build
	tools/clients
	python3 -B test/clients/python/throughput.py $(if $(DIR),--dir $(DIR)) $(CURDIR)/goosefs

# bench-transfers reads and writes objects of 1 GiB of an S3 server on this host, by minio-go and through goosefs.
bench-transfers: build prepare
	$(GO) test -count=1 -timeout 0 -v -run 'TestTransfers$$' ./test/speed -args -- -program $(CURDIR)/goosefs $(if $(QUICK),-quick)

# bench-listing has a master list a directory and a tree of OBJECTS=1000000 objects of a bucket, and as many names of other kinds of
# sources, or of KIND=http: requests, time, and memory.
bench-listing: build
	$(GO) test -count=1 -timeout 0 -v -run 'Test$(if $(KIND),Million,(Bucket|Million))$$' ./test/speed -args -- -program $(CURDIR)/goosefs -objects $(or $(OBJECTS),1000000) $(if $(KIND),-mount $(KIND))
	$(if $(filter-out hdfs,$(KIND)),,tools/hadoop && GOOSEFS_TEST_NAMES=$(or $(OBJECTS),1000000) $(GO) test -count=1 -timeout 0 -v -run 'TestManyNames$$' ./ufs/hdfs)

# bench-full-disk measures memory and start of a worker with FILES=300000 cached small files, and the start of EARLIER=/path/goosefs.
# It needs root, and 15 GB of disk for up to 3 million.
bench-full-disk: build
	$(GO) test -count=1 -timeout 0 -v -run 'TestFullDisk$$' ./test/speed -args -- -program $(CURDIR)/goosefs -objects $(or $(FILES),300000) -earlier '$(EARLIER)'

# microbench times what is done for each read, 10 times or COUNT=5, for bin/benchstat: see docs/internals/performance.md.
microbench:
	@$(GO) test -run '^$$' -bench '^Benchmark(Frame|Window|Checksum|ReadAt|Touch)$$' -benchtime 0.2s -count $(or $(COUNT),10) ./blockcache ./client/... ./roles/worker

tools:
	@mkdir -p $(TOOLS)
	cd tools && $(GO) build -o $(TOOLS)/ tool ./protos

# generate makes the code of the protos anew. generated says whether it is what is checked in.
PROTOS := wire/proto metastore/metapb
generate: tools
	PATH=$(TOOLS):$$PATH protos $(PROTOS)

generated: tools
	@PATH=$(TOOLS):$$PATH protos -check $(PROTOS)

clean:
	rm -rf bin dist goosefs
