# The stages of make test and make test-all, and the order in which suite runs them. make test STEPS=NAME runs one. The Makefile calls this
# file from the top folder, with the settings of the compiler in the environment.

.PHONY: test test-rest short short-mounts short-rest short-modules pages long long-mounts long-modules quick stress prepare clients unit \
	race race-mounts sim test-clients test-hadoop systemd old-kernels test-kubernetes upgrade

GO ?= go
TOOLS := $(CURDIR)/bin
RESULTS := $(TOOLS)/results
VERSION ?= $(shell sed -n 's/^var release = "\(.*\)"/\1/p' main.go)
# How a stage runs tests: test/tools/suite sets TESTFLAGS=-json, and reads the results. check vets them.
GOTEST = $(GO) test -vet=off -count=1 $(TESTFLAGS)
TEST = $(GOTEST) -exec 'env -u GOGC'

# The steps of make test and of the rest. In "a,b+c", b runs after a, and c beside both. STEPS="unit race" runs other stages instead.
# test/tools/lacks says which stages a machine cannot run, and test/inputs.txt what each depends on.
# Stages that mostly wait run beside those that compute. systemd and test-kubernetes cannot share a step: both write to dist. The busiest
# test of Kubernetes comes last, when the other lanes have ended.
SHORT = short
REST = short-mounts,short-rest,prepare,clients+pages,short-modules \
	long-mounts,long,race+test-hadoop,test-clients,race-mounts+systemd,long-modules,old-kernels \
	test-kubernetes+upgrade,sim
SUITE = $(TOOLS)/suite -make test/tools/stage -lacks test/tools/lacks -skips test/skips.txt -results $(RESULTS) -limit $(or $(LIMIT),0) $(if $(filter 1,$(GOOSEFS_TEST_ALL)),-strict)
LEFT = make test-all runs the skipped tests, the suites of whole clusters, linters, the race detector, clients, Hadoop, systemd, Kubernetes and upgrades

test:
	@$(SUITE) $(or $(STEPS),-left '$(LEFT)' -packages $(words $(FIRST_PACKAGES)) $(SHORT))

test-rest:
	@$(SUITE) -after $(SHORT) -inputs test/inputs.txt -began $(BEGAN) $(if $(filter 1,$(REUSE)),-reuse) $(or $(STEPS),$(REST))

# The packages that take longest start first, so that none is left alone at the end. Most tests wait, so more packages run at once than
# there are processors.
SLOWEST = ./test/write ./test/mount ./roles/master ./raftlog ./test/wiretest ./test/e2e ./roles/worker ./blockcache ./metastore
AT_ONCE = -p $(shell echo $$(($$(nproc) + 2))) -parallel 8

# make test may take twice the CPU time of make build. So it leaves out these packages, most of whose time goes to building and starting whole
# clusters. A few tests of test/e2e start real ones.
LATER = ./test/% ./roles/master ./roles/proxy ./roles/bench ./ufs/cosn ./ufs/hdfs ./ufs/hf ./ufs/web
ANYWAY = ./test/e2e ./test/writeback ./test/project ./test/mem
TESTED = $(SLOWEST) $(filter-out $(SLOWEST),$(patsubst goosefs%,.%,$(shell $(GO) list -find -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./...)))
FIRST_PACKAGES = $(ANYWAY) $(filter-out $(LATER),$(TESTED))

# The later tests come in two halves, so that a change of the mount need not run the other. The stages *-mounts have the packages whose
# tests import fuse or a package below it, or have the program mount.
MOUNT_USERS = ./fuse ./fuse/% ./roles $(addprefix ./roles/,bench console csi join local mount run shell systemd up) \
	$(addprefix ./test/,baddisk chaos e2e history kernels mount project released rights secrecy snapshots speed upgrade)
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
	@for module in $$(test/tools/modules '*_test.go' | grep -vx '[.]'); do (cd $$module && $(TEST) -short -timeout 20m -p 1 ./...) || failed=1; done; exit $${failed:-0}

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
	@START_WITH='^goosefs/(test/(e2e|chaos|mount)|ufs/(hdfs|s3))$$' test/tools/skipped $(RESULTS)/$@.list '$(OWN_STAGE)' $(GOTEST) -timeout 20m $(LONG_AT_ONCE)

# quick is the loop of a contributor: gofmt and the short tests, without root and installations. It leaves out the packages whose tests are
# mostly whole clusters. Go runs only those packages again that a change touches.
CLUSTERS = ^goosefs/(test/.*|roles/master|ufs/hdfs)$$
quick:
	@test/tools/lint format
	@$(GO) test -short $(TESTFLAGS) $$($(GO) list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./... | grep -Ev '$(CLUSTERS)')
	cd kubernetes && $(GO) test -short $(TESTFLAGS) ./plan ./cacheruntime

# stress repeats the tests of PKG=./fuse beside a busy loop for each processor, until one fails: 20 times, or COUNT=100. RUN=Name chooses
# tests, and TESTFLAGS=-short or -race goes to go test.
stress:
	@CGO_ENABLED=$(if $(filter -race,$(TESTFLAGS)),1,0) test/tools/stress $(or $(COUNT),20) $(TEST) -failfast -timeout 20m -run '$(value RUN)' $(or $(PKG),$(error name the packages, as in: make stress PKG=./fuse))

prepare:
	@test/tools/prepare
	@test/tools/hadoop

# clients installs GooseFS's own clients below bin/clients, for test-clients and the tests of buckets.
clients:
	test/tools/clients

# unit runs the short and the long tests of every module in one pass. Those of the operator start API servers, and need no root.
unit:
	@$(TEST) -timeout 20m $(SLOWEST) $$($(GO) list ./... | grep -v -e /test/sim -e /test/clients); failed=$$?; \
	for module in $$(test/tools/modules '*_test.go' | grep -vx '[.]'); do (cd $$module && $(TEST) -timeout 20m ./...) || failed=1; done; exit $$failed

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
RACE_ONE_THREAD := ./test/rolestest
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

# sim simulates three masters: a share, or SEEDS=10000 seeds.
sim:
	$(TEST) -timeout 0 -run 'Test(Seeds$(if $(SEEDS),,|Mutants))$$' ./test/sim $(if $(SEEDS),-v -seeds $(SEEDS))
	$(TEST) ./test/sim/calls

# test-clients has GooseFS's own clients, the Python package and the Rust crate, and OpenDAL, use clusters of real processes. It
# installs them below bin/clients.
test-clients: prepare clients
	$(TEST) -timeout 20m -skip '^Test(Hadoop|EveryTestRuns)' ./test/clients

# test-hadoop has Hadoop's contract tests and Spark use clusters of real processes through the jar. It downloads them below bin/engines.
test-hadoop: prepare
	packaging/build-jar
	test/tools/hadoop engines
	$(TEST) -timeout 30m -run '^TestHadoop' ./test/clients

# systemd installs the package on four hosts, each a systemd in namespaces of its own, and runs a cluster there; needs root.
systemd:
	ARCHES=amd64 $(MAKE) packages
	$(TEST) -timeout 30m -v ./test/hosts -packages $(CURDIR)/dist -deaths 1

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

# upgrade builds that release from git, and upgrades its clusters, host by host, while programs read and write: some minutes.
upgrade:
	$(TEST) -timeout 20m -v ./test/upgrade -released $(RELEASED)
