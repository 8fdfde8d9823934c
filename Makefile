# make test needs only Go. make test-all also runs the rest: it installs what that needs where it may (as root, on Debian), and otherwise
# skips. With GOOSEFS_TEST_ALL=1 it fails at any skip that test/skips.txt does not expect. The package comment of each suite below test
# says how to run it for longer.

.PHONY: build jar packages image release check quick test test-all test-rest suite stress old-kernels test-stores bench tools generate clean

GO ?= go
# All but the race detector builds with the same settings, so that each package is compiled once.
export CGO_ENABLED = 0
export GOFLAGS := $(GOFLAGS) -trimpath
TOOLS := $(CURDIR)/bin

# The version of the program itself. A release is built with VERSION=0.8.0.
VERSION ?= $(shell sed -n 's/^var release = "\(.*\)"/\1/p' main.go)
COMMIT := $(shell git describe --always --dirty --abbrev=40 --exclude '*' 2>/dev/null)
DATE := $(shell git log -1 --format=%cI 2>/dev/null)
export STAMP = -X main.release=$(VERSION) -X main.commit=$(COMMIT) -X main.date=$(DATE)

build:
	$(GO) build -ldflags "$(STAMP)" -o goosefs .

# jar writes the Hadoop file system to bin/goosefs-hadoop.jar; needs Maven and a JDK, as packages does.
jar:
	packaging/build-jar

# packages writes packages for Debian and Red Hat and archives to dist, for amd64 and arm64.
packages:
	packaging/build-packages $(VERSION)

# image writes an OCI archive for amd64 and arm64 to dist, and reads it back; needs only Go. It adds a shell and the jar where it
# can: EXTRAS="shell jar" requires them, and EXTRAS=none leaves them out.
image:
	packaging/build-image $(VERSION)

# release writes the packages, the image and their checksums to dist.
release: packages
	$(MAKE) image EXTRAS="shell jar"
	cd dist && sha256sum goosefs* >SHA256SUMS

TESTING := check quick test test-rest stress
# Compilers and linters take a fifth less time with this. Tests run with the default.
$(TESTING): export GOGC = 400
# Large libraries of the operator and the test tools, which spend little time in them. They compile faster without inlining. The program
# has none of them, so the tests reuse all that make build has compiled.
BULKY := k8s.io sigs.k8s.io $(addprefix github.com/,Azure/go-ntlmssp ProtonMail andybalholm aws/aws-sdk-go-v2/service/iam aws/aws-sdk-go-v2/service/s3 \
	chromedp go-git google/gnostic-models hashicorp/vault-client-go nats-io segmentio)
$(TESTING): export GOFLAGS += $(foreach library,$(BULKY),'-gcflags=$(library)/...=-dwarf=false -l')
# The program that tests run. It is linked once for all stages.
$(TESTING): export GOOSEFS_TEST_BINARY ?= $(TOOLS)/test/goosefs
STAGES = $(MAKE) --no-print-directory -f test/tools/stages.mk
BEGAN := $(shell date +%s.%N)
PROTOS := internal/wire/proto metastore/metapb

# check is the gate: all that needs no running. It stops at the first finding, and begins with what needs no build.
check:
	@test/tools/lint format
	@$(MAKE) --no-print-directory tools
	@PATH=$(TOOLS):$$PATH protos -check $(PROTOS)
	test/tools/lint

# test runs the short tests of most packages, or the stages of test/tools/stages.mk that STEPS="unit race" names. quick runs gofmt, and
# those short tests outside whole clusters that a change touches. stress repeats the tests of PKG=./fuse beside busy loops.
test quick stress: suite
	@$(STAGES) $@

test-all:
	@test/tools/prepare --dry-run
	@$(if $(STEPS),,$(MAKE) --no-print-directory check)
	@$(MAKE) --no-print-directory -j1 --keep-going test $(if $(STEPS),,test-rest) REUSE=

# test-rest goes on where make test has ended, and reports on both. It records the stages that pass. With REUSE=1 it leaves out those that
# have passed on this machine with the same inputs.
test-rest: suite
	@test/tools/prepare --dry-run
	@BEGAN=$(BEGAN) $(STAGES) $@

suite:
	$(if $(word 2,$(CURDIR)),$(error the tests cannot run in a folder whose path has a space: $(CURDIR)))
	@$(GO) build -C test/tools -o $(TOOLS)/ ./suite
	@echo "== building the program"
	@$(GO) build -ldflags '-s -w' -o $(TOOLS)/test/goosefs .

# old-kernels runs a share of the tests with only the abilities of Linux 4.18, and one on Debian's kernel under emulation; needs root.
old-kernels:
	@$(STAGES) $@

# test-stores runs the suites of sources and of write-back, and an undelete, on Debian's Ceph and conda-forge's MinIO. It runs goosefs check on
# those and three more stores, and prints the findings. It installs the servers, for which it needs root.
test-stores: build
	test/tools/prepare --stores
	$(GO) test -count=1 -timeout 30m -v -run 'TestRealStores$$' ./test/snapshots -stores $(CURDIR)/goosefs

# bench measures goosefs beside JuiceFS on Redis, rclone, s5cmd and the local disk, in about 45 minutes: see test/speed/run.
bench: build
	test/speed/run $(PARTS)

tools:
	@mkdir -p $(TOOLS)
	$(GO) build -C test/tools -o $(TOOLS)/ tool ./protos

# generate makes the code of the protos anew.
generate: tools
	PATH=$(TOOLS):$$PATH protos $(PROTOS)

clean:
	rm -rf bin dist goosefs
