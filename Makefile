# Entry points for the Meson build. Each build directory has one purpose:
#   build/release  the build to install              build/asan  AddressSanitizer and UBSan
#   build/clang    the second compiler               build/fuzz  clang with libFuzzer
#   build/tsan     ThreadSanitizer                   build/lint  runs the linters, compiles nothing
#   build/demo     unoptimized, for `make run`      build/coverage  clang with counters
#   build/checked  asan, with libraft's assertions   build/seeds  the optimized simulator, with them
#
# BUILD sets their parent directory. AREA, CASES, CONFIG, CUTS, KILLS, MINUTES, SECONDS, SEEDS, STEPS,
# DESTDIR and PREFIX apply to individual targets. With WERROR=1, new build directories treat warnings as errors.
# With ARCH=arm64, `build`, `package`, `image` and `dist` cross-compile, and write to build/arm64.

BUILD ?= build
PREFIX ?= /opt/erlmcp
DESTDIR ?=
AREA ?=
CASES ?=
TESTS =
STEPS =
CUTS ?= 20
KILLS ?= 0
SECONDS ?= 30
SEEDS ?= 200
MINUTES ?= 10
DIST_VERSION =
JOBS ?= $(shell tools/jobs.sh)

# Other build systems put ARCH in the environment, so only the command line counts.
ARCH =
CROSS_ROOT =
ifneq ($(filter-out $(shell dpkg --print-architecture 2>/dev/null),$(ARCH)),)
ifneq ($(ARCH),arm64)
$(error cannot build for ARCH=$(ARCH) on this machine; cross-compiling supports only ARCH=arm64)
endif
ifneq ($(filter-out deps build install package image dist clean,$(MAKECMDGOALS)),)
$(error only deps, build, install, package, image and dist can cross-compile; to test, run `make test-arm64`)
endif
override BUILD := $(BUILD)/$(ARCH)
CROSS_ROOT = $(BUILD)/root
endif

# CONFIG, quoted for the shell. As with ARCH, only the command line counts. Of the common shells, only
# Bash expands the tilde in CONFIG=~/FILE.
ifeq ($(origin CONFIG),command line)
config_file = '$(subst ','\'',$(patsubst ~/%,$(HOME)/%,$(value CONFIG)))'
endif

# Not empty if AREA selects one of the given areas. An empty AREA selects all.
selected = $(if $(AREA),$(filter $(1),$(AREA)),$(1))

pytest = LAB_BUILD="$(BUILD)/release" /usr/bin/python3 -B -m pytest -v -s

# Builds the release that tests upgrade from. If its commit is missing, those tests are skipped.
previous_release = tools/release/release-before.sh erlmcp-admin >/dev/null || [ $$? = 77 ]

# Used by the scripts in tools/.
export BUILD CROSS_ROOT JOBS

.PHONY: help help-all deps deps-test deps-lint deps-system deps-dist build run check test lint test-ci test-timing test-system \
	test-kubernetes test-fresh test-arm64 test-release docs pictures drill drill-matrix sim model mutants coverage soak soak-team bench-mcp fuzz \
	fuzz-nodes bench-deployment install image engine package dist release release-assets publish format clean config-exists
.NOTPARALLEL:
.DEFAULT_GOAL := help

COMMON_TARGETS = run test build install package image docs lint format clean help-all
# Prints the targets that match a regular expression, each with its comment.
describe = awk -F ':.*\#\# ' -v names="^$(1)$$" 'NF == 2 && $$1 ~ names { printf "  make %-17s %s\n", $$1, $$2 }' Makefile

help: ## list the common targets
	@for name in $(COMMON_TARGETS); do $(call describe,$$name); done

help-all: ## list all targets, including longer tests, drills, benchmarks and releases
	@$(call describe,[a-z0-9-]+)

deps: ## install missing packages for the build and the demo (Debian 12 and 13, root or sudo)
	@tools/deps/ensure.sh tools/deps/packages.txt $$(tools/compiler.sh --if-clang tools/deps/packages-clang.txt)
ifdef CROSS_ROOT
	@tools/deps/ensure.sh tools/deps/packages-$(ARCH).txt
	@tools/deps/cross-root.sh $(ARCH) "$(CROSS_ROOT)"
endif
	@tools/deps/static-libraries.sh

deps-test: deps ## also install those for `make test` and `make check`
	@tools/deps/ensure.sh tools/deps/packages-test.txt $$(tools/compiler.sh --if-clang tools/deps/packages-clang-test.txt)
	@tools/deps/node.sh

deps-lint: deps ## also install those for `make lint` and `make format`
	@tools/deps/ensure.sh tools/deps/packages-lint.txt

deps-system: deps-test ## also install those for the system tests, fuzzing and model checking
	@tools/deps/ensure.sh tools/deps/packages-system.txt tools/deps/packages-clang.txt tools/deps/packages-clang-test.txt

build: $(if $(CROSS_ROOT),deps) ## build build/release
	@tools/build.sh release

run: $(if $(config_file),config-exists) deps ## a guided partition and crash on three nodes; CONFIG=FILE serves your MCP servers instead
	@tools/build.sh demo
ifdef config_file
	@echo "run: erlmcp and erlmcp-admin, which the hints below use, are in $(BUILD)/demo/src/cmd"
	@exec "$(BUILD)/demo/src/cmd/erlmcp" serve --nodes 3 --config $(config_file)
else
	@scripts/run-demo "$(BUILD)/demo"
endif

config-exists:
	@file=$(config_file); [ -f "$$file" ] && [ -r "$$file" ] || { \
		echo "run: CONFIG=$$file is not a readable file. Name a JSON file with \"mcpServers\"," \
			"by its absolute path or relative to $$PWD" >&2; exit 66; }

check: ## the part of `make test` that needs neither root nor network namespaces; installs nothing
	@tools/test.sh check

test: deps-test ## with sanitizers: unit tests, simulator, a real partition, official MCP clients
	@tools/test.sh test

lint: deps-lint ## formatting, spelling and static analysis; the verdict depends on the tools' versions
	@tools/test.sh lint

test-ci: deps-system ## every system test that needs no special facility; .ci/run adds run, test and lint
	@LAB_CASES=ci $(previous_release)
	@tools/test.sh ci

test-timing: deps-system ## the cases that need an idle machine or wait for over a minute
	@$(previous_release)
	@tools/test.sh timing

test-system: deps-system ## all system tests, or only AREA="gateway cluster ..." (doc/internals/testing.md)
	@$(if $(call selected,containers deploy operations),tools/deps/container.sh)
	@$(if $(call selected,containers deploy),tools/deps/kubernetes.sh)
	@$(if $(call selected,gateway operations clients),tools/deps/browser.sh)
	@$(if $(call selected,deploy),tools/deps/ensure.sh tools/deps/packages-deploy.txt && tools/deps/glibc.sh)
	@$(if $(call selected,operations),tools/deps/ensure.sh tools/deps/packages-docs.txt)
	@$(if $(call selected,clients),tools/deps/node.sh test/clients && tools/deps/node.sh test/clients/newest)
	@$(if $(LAB_THOROUGH),$(if $(call selected,clients),tools/deps/glewlwyd.sh))
	@$(if $(call selected,popular),tools/deps/ensure.sh tools/deps/packages-popular.txt && tools/deps/node.sh test/popular)
	@$(if $(call selected,gateway cluster operations deploy containers),$(previous_release))
	@tools/test.sh system $(AREA)

test-kubernetes: deps-test deps-dist build ## the chart on a private Kubernetes cluster (root), or on KUBE_CONTEXT; CASES selects
	@tools/deps/kubernetes.sh
	@tools/deps/ensure.sh tools/deps/packages-registry.txt
	@$(previous_release)
	@$(pytest) test/kubernetes $(filter --%,$(CASES)) -k "$(subst $() , or ,$(filter-out --%,$(CASES)))"

test-fresh: ## `make run`, `make test` and Compose on fresh Debian systems (root, 2 hours); CASES selects
	@tools/deps/ensure.sh tools/deps/packages-test.txt tools/deps/packages-fresh.txt
	@$(pytest) test/release/fresh_systems.py test/release/compose_from_source.py -k "$(subst $() , or ,$(CASES))"

test-arm64: deps build ## cross-compile, then run the unit tests and the artifacts under QEMU; CASES selects
	@tools/deps/ensure.sh tools/deps/packages-test.txt tools/deps/packages-qemu.txt
	@$(pytest) test/release/arm64.py -k "$(subst $() , or ,$(CASES))"

test-release: deps-system deps-dist build ## the release tests that are due, or only STEPS="search faults/soak ..." (root, 3 hours)
	@tools/deps/container.sh
	@tools/deps/browser.sh
	@tools/deps/ensure.sh tools/deps/packages-deploy.txt tools/deps/packages-fresh.txt
	@tools/deps/node.sh test/clients
	@tools/deps/node.sh test/clients/newest
	@$(previous_release)
	@tools/release/gate.py $(STEPS)

docs: ## build the documentation site in build/site; fails on a broken link
	@tools/deps/ensure.sh tools/deps/packages-docs.txt
	@PYTHONDONTWRITEBYTECODE=1 /usr/bin/python3 -m mkdocs build -f tools/site/mkdocs.yml -d "$$(realpath -m "$(BUILD)/site")"
	@echo 'To read it: python3 -m http.server --bind 127.0.0.1 --directory "$(BUILD)/site"'

pictures: deps-test build ## regenerate the documentation images in a browser (1 minute, root)
	@tools/deps/browser.sh
	@PICTURES="$(CURDIR)/doc/pictures" $(pytest) test/operations/test_dashboard.py test/operations/test_account_browser.py \
		-k "test_live or test_service or color_schemes"

drill: build ## CUTS=20 partitions and KILLS=0 leader kills under load, TLS=1 with TLS; writes build/drill.json
	@python3 test/drills/drill.py --build "$(BUILD)/release" --cuts "$(CUTS)" --kills "$(KILLS)" --json "$(BUILD)/drill.json" \
		--history "$(BUILD)/drill.jsonl" $(if $(filter-out 0,$(TLS)),--tls)

drill-matrix: build ## every partition shape, and etcd: build/matrix (root; OPTIONS=--help)
	@tools/deps/ensure.sh tools/deps/packages-matrix.txt
	@python3 -B bench/matrix.py --build "$(BUILD)/release" --out "$(BUILD)/matrix" $(OPTIONS)

soak: build ## MINUTES=10 of 5 % loss and 20 ms jitter under load; fails if a node is fenced
	@python3 test/drills/soak.py --build "$(BUILD)/release" --minutes "$(MINUTES)"

soak-team: build ## two hours of signed-in users, configuration changes and faults; fails on a leak (OPTIONS=--help)
	@LAB_BUILD="$(BUILD)/release" python3 -B test/drills/soak_team.py $(OPTIONS)

bench-mcp: ## against other gateways: build/bench/gateways.md (root; OPTIONS=--quick or --help)
	@tools/bench.sh mcp $(OPTIONS)

bench-deployment: ## a team and a company behind HAProxy: latency, costs and failures (root, 40 minutes; OPTIONS=--help)
	@tools/bench.sh deployment $(OPTIONS)

sim: build ## simulate SEEDS=200 clusters in virtual time and summarize the injected faults
	@"$(BUILD)/release/sim/sim" --seeds "$(SEEDS)" --jobs "$(JOBS)" --table

model: ## check doc/internals/model exhaustively, and that removing each rule fails (2 minutes)
	@tools/model.sh "$(BUILD)/model"

mutants: ## check that the tests detect every mutant
	@python3 tools/mutants.py run --build "$(BUILD)/mutants" --jobs "$(JOBS)"

coverage: deps-system ## report which branches the tests of CI, or TESTS="auth/keys ...", reach: build/coverage/html
	@tools/deps/ensure.sh tools/deps/packages-coverage.txt
	@$(if $(TESTS),,$(previous_release))
	@tools/coverage.sh $(TESTS)

fuzz: ## SECONDS=30 of libFuzzer for each decoder
	@tools/fuzz.sh "$(SECONDS)"

fuzz-nodes: deps-test ## MINUTES=10 of hostile traffic to whole nodes, with sanitizers (OPTIONS=--help)
	@tools/build.sh checked --programs
	@LAB_BUILD="$(BUILD)/checked" python3 -B test/drills/fuzz_nodes.py --minutes "$(MINUTES)" $(OPTIONS)

install: build ## install below DESTDIR and PREFIX=/opt/erlmcp
	@tools/install.sh "$(BUILD)/release" "$(DESTDIR)" "$(PREFIX)"

image: build ## load this build into the container engine as erlmcp:latest; needs no base image
	@tools/deps/ensure.sh tools/deps/packages-image.txt
	@tools/release/image.sh "$(BUILD)/release" latest

engine: build ## open a shell with docker and docker compose, using a private podman if needed
	@tools/deps/container.sh
	@tools/deps/node.sh
	@python3 test/containers/engine.py sh -c 'tools/release/image.sh "$(BUILD)/release" latest && tools/engine.sh && exec "$${SHELL:-sh}"'

package: build ## build a Debian package in build/package
	@tools/deps/ensure.sh tools/deps/packages-deb.txt
	@tools/release/package.sh "$(BUILD)/release" "$(BUILD)/package"

deps-dist:
	@tools/deps/ensure.sh tools/deps/packages-archive.txt
	@tools/deps/ensure.sh tools/deps/packages-image.txt
	@tools/deps/ensure.sh tools/deps/packages-deb.txt
	@tools/deps/ensure.sh tools/deps/packages-haproxy.txt

dist: deps deps-dist build ## write the package, the archive, all images and the chart to build/dist; needs no container engine
	@tools/release/dist.sh "$(BUILD)/release" "$(BUILD)/dist" $(DIST_VERSION)

release: deps deps-dist build ## the same with the release's version, and tag it (doc/internals/testing.md)
	@tools/release/release.sh "$(BUILD)/release" "$(BUILD)/dist"

release-assets: ## build what the release TAG=vVERSION publishes, for amd64 and arm64: build/assets
	@tools/release/release-assets.sh "$(TAG)"

publish: ## create the GitHub release TAG from build/assets, with the gh command
	@cd "$(BUILD)/assets" && sha256sum --check --quiet SHA256SUMS
	gh release create "$(TAG)" --verify-tag --title "erlmcp $(TAG:v%=%)" --notes-file "$(BUILD)/assets/NOTES.md" \
		"$(BUILD)/assets/SHA256SUMS" "$(BUILD)"/assets/erlmcp[-_]"$(TAG:v%=%)"[-_.]*

format: deps-lint ## format all C files and scripts
	@tools/lint/format.sh --write

clean: ## remove the build output
	rm -rf "$(BUILD)/release" "$(BUILD)/asan" "$(BUILD)/clang" "$(BUILD)/fuzz" "$(BUILD)/bench" "$(BUILD)/model" \
		"$(BUILD)/tsan" "$(BUILD)/lint" "$(BUILD)/results" "$(BUILD)/assets" "$(BUILD)/site" \
		"$(BUILD)/package" "$(BUILD)/dist" "$(BUILD)/before" "$(BUILD)/mutants" "$(BUILD)/drill.json" \
		"$(BUILD)/drill.jsonl" "$(BUILD)/matrix" "$(BUILD)/arm64" "$(BUILD)/demo" "$(BUILD)/coverage" \
		"$(BUILD)/checked" "$(BUILD)/seeds"
