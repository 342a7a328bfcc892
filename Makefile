# The commands a person remembers. Meson does the work; each build directory has one purpose:
#   build/release  what is installed and run         build/asan  gcc, AddressSanitizer and UBSan
#   build/clang    the second compiler, clang-tidy   build/fuzz  clang with libFuzzer
#   build/tsan     gcc, ThreadSanitizer
#
# BUILD moves all of them; AREA, CUTS, KILLS, MINUTES, ROUNDS, SECONDS, SEEDS, DESTDIR and PREFIX belong to single targets.

BUILD ?= build
PREFIX ?= /opt/erlmcp
DESTDIR ?=
AREA ?=
CUTS ?= 20
KILLS ?= 0
SECONDS ?= 30
SEEDS ?= 200
ROUNDS ?= 3
MINUTES ?= 10
JOBS ?= $(shell nproc)

# Not empty if AREA selects one of the given areas. An empty AREA selects all.
selected = $(if $(AREA),$(filter $(1),$(AREA)),all)

# Make exports nothing by itself; the scripts need these.
export BUILD JOBS

.PHONY: help deps deps-test deps-system build run test test-system test-release check \
	pictures drill sim sim-report model mutants soak soak-files bench bench-mcp fuzz install \
	image-root image image-nodejs engine package release format clean
.NOTPARALLEL:
.DEFAULT_GOAL := help

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-12s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

deps: ## install missing packages for the build and the demo (Debian 12 and 13, root or sudo)
	@tools/deps.sh

deps-test: deps ## also install those for `make test`, `make check` and `make format`
	@tools/deps.sh tools/packages-test.txt
	@tools/node-deps.sh

deps-system: deps-test ## also install those for the system tests, fuzzing and model checking
	@tools/deps.sh tools/packages-system.txt

build: ## build build/release
	@tools/build.sh release

run: deps build ## three nodes and a guided network partition
	@scripts/run-demo "$(BUILD)/release"

check: ## the part of `make test` that needs neither root nor network namespaces; installs nothing
	@python3 -B tools/run_tests.py check

test: deps-test ## with sanitizers: unit tests, simulator, a real partition, official MCP clients
	@python3 -B tools/run_tests.py test

test-system: deps-system ## all other tests, or only AREA="gateway cluster ..." (doc/internals/testing.md)
	@$(if $(call selected,containers deploy operations),tools/container-deps.sh)
	@$(if $(call selected,operations),tools/browser-deps.sh)
	@$(if $(call selected,operations),tools/release-before.sh >/dev/null || [ $$? = 77 ])
	@python3 -B tools/run_tests.py system $(AREA)

test-release: deps-system ## long runs: soaks, thousands of seeds, 100 kills, all mutants
	@python3 -B tools/run_tests.py release

pictures: deps-test build ## draw the pictures of the documentation anew, in a real browser (1 minute, root)
	@tools/browser-deps.sh
	@cd test/lab && LAB_BUILD="$(abspath $(BUILD))/release" PICTURES="$(CURDIR)/doc/pictures" python3 test_page.py live timeline

drill: build ## CUTS=20 network cuts, KILLS=0 of the leader, under load: a table, and build/drill.json
	@python3 test/lab/drill.py --build "$(BUILD)/release" --cuts "$(CUTS)" --kills "$(KILLS)" --json "$(BUILD)/drill.json" \
		--history "$(BUILD)/drill.jsonl"

soak: build ## MINUTES=10 of 5 % loss and 20 ms jitter under load: nobody may be fenced
	@python3 test/lab/soak.py --build "$(BUILD)/release" --minutes "$(MINUTES)"

soak-files: deps-system build ## kill a node at many hundred system calls: minutes
	@LAB_BUILD="$(BUILD)/release" python3 test/lab/test_files.py --thorough

bench: ## ROUNDS=3 beside etcd and Redis, then alone as it grows: build/bench (30 minutes, root)
	@tools/bench.sh --rounds "$(ROUNDS)"
	@tools/bench.sh nodes
	@tools/bench.sh sessions
	@tools/bench.sh streams

bench-mcp: ## gateway latency, and other MCP servers: build/bench/mcp.md (13 minutes, root)
	@tools/bench.sh mcp

sim: build ## SEEDS=200 whole clusters in virtual time: prints a table of what was done to them
	@"$(BUILD)/release/sim/sim" --seeds "$(SEEDS)" --jobs "$(JOBS)" --table

sim-report: build ## SEEDS=10000 worlds on all cores: writes the table of doc/internals/testing.md (SEEDS has to be given)
	@tools/sim-report.sh "$(SEEDS)"

model: ## check doc/internals/model exhaustively, and that each dropped rule is noticed (2 minutes)
	@tools/model.sh "$(BUILD)/model"

mutants: ## plant bugs in a copy, one by one: each must be caught (table in doc/internals/testing.md)
	@python3 tools/mutants.py run --build "$(BUILD)/mutants" --jobs "$(JOBS)" --document doc/internals/testing.md

fuzz: ## SECONDS=30 of libFuzzer for each decoder
	@tools/fuzz.sh "$(SECONDS)"

install: build ## install below DESTDIR and PREFIX=/opt/erlmcp
	@tools/install.sh "$(BUILD)/release" "$(DESTDIR)" "$(PREFIX)"

image-root: build ## assemble the root file system of the container image: build/image/root.tar
	@tools/deps.sh tools/packages-image.txt
	@python3 tools/image.py "$(BUILD)/release" "$(BUILD)/image/root.tar"

image: image-root ## build the container image erlmcp:latest with the engine that answers to docker
	@tools/image.sh "$(BUILD)/image"

image-nodejs: image ## with Node.js, for MCP servers that are programs: erlmcp:latest-nodejs
	@command -v npm >/dev/null || tools/deps.sh tools/packages-node.txt
	@python3 tools/image_nodejs.py "$(BUILD)/image/nodejs/root.tar"
	@tools/image.sh --nodejs "$(BUILD)/image/nodejs"

engine: image-root ## a shell with docker and docker compose, from a podman of its own where none answers
	@tools/container-deps.sh
	@tools/node-deps.sh
	@python3 test/containers/engine.py sh -c 'tools/image.sh "$(BUILD)/image" && tools/engine.sh && exec "$${SHELL:-sh}"'

package: build ## a Debian package in build/package
	@tools/deps.sh tools/packages-deb.txt
	@tools/package.sh "$(BUILD)/release" "$(BUILD)/package"

release: build ## a release of this commit: its files in build/dist, and its tag (doc/internals/releasing.md)
	@tools/deps.sh tools/packages-image.txt
	@tools/deps.sh tools/packages-deb.txt
	@tools/release.sh "$(BUILD)/dist"

format: ## lay out all C files and scripts
	@tools/format.sh --write

clean: ## remove what was built
	rm -rf "$(BUILD)/release" "$(BUILD)/asan" "$(BUILD)/clang" "$(BUILD)/fuzz" "$(BUILD)/bench" "$(BUILD)/model" \
		"$(BUILD)/image" "$(BUILD)/tsan" "$(BUILD)/results" \
		"$(BUILD)/package" "$(BUILD)/dist" "$(BUILD)/before" "$(BUILD)/mutants" "$(BUILD)/drill.json" \
		"$(BUILD)/drill.jsonl"
