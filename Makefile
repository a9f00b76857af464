# `make help` lists the targets.
#
# All targets respect CARGO_TARGET_DIR.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

TARGET_DIR := $(abspath $(or $(CARGO_TARGET_DIR),target))
SERVER := $(TARGET_DIR)/debug/serverv2
# The features of `cargo test --workspace`, so that the demo and all suites share one build.
FEATURES := --features serverv2-battle/failpoints,serverv2-stores/failpoints
BUILD := cargo build --locked --workspace $(FEATURES)
# A server to test instead of the one that is built here.
SERVERV2_BIN ?=
TESTED = $(or $(SERVERV2_BIN),$(SERVER))
WITH_SERVER = SERVERV2_BIN="$(TESTED)"
WITH_RELEASE = $(if $(SERVERV2_BIN),,cargo build --locked --release --bin serverv2 &&) \
	SERVERV2_BIN="$(or $(SERVERV2_BIN),$(TARGET_DIR)/release/serverv2)"
CHAOS_BIN := $(TARGET_DIR)/debug/chaos

# The beginnings of the names of the suites that `make test` and `make test-all` run; all if empty.
SUITES ?=
# A seed with which `make test` also runs the slow suites of `make test-share`.
SHARE ?=
RUNNER = $(WITH_SERVER) node tests/js/runner/main.mjs

# The release from which `make mixed` upgrades.
PREVIOUS ?= 117f915
# An executable of Node.js 20, in which `make mixed` continues released battles; installed with micromamba if empty.
NODEJS_20 ?=

# Scenarios or alerts for `make alerts`; all if empty.
SCENARIOS ?=

# Seeds for `make sim`: a range A..B, or a count starting from 1.
SEEDS ?= 100

# Idle sockets, battles and seconds.
LOAD ?= 10000 500 60

# Servers and loads for `make bench` (all if empty); `once` runs one round instead of three. Parts and options
# for `make scaling`. Both measure SERVERV2_BIN if it is set.
BENCH ?=
SCALING ?=

# Hostile sockets, battles and seconds.
ABUSE ?= 2000 200 60

# Battles, and seconds of a long and of a short fault.
OUTAGE ?= 60 30 10

# For `make chaos`: mode, seed (random if empty) and duration. `make sim` also takes SEED and FOR.
MODE ?= proxy
SEED ?=
FOR ?= 90s
# Set to `fine` to accept an inconclusive chaos run, which happens when the host is too busy to inject the planned faults.
UNKNOWN ?=
# Scripted games for a second, short chaos run; none if empty. MODE=compose plays only the built-in game.
GAMES ?= bullseye,showdown
CHAOS = "$(CHAOS_BIN)" run --mode $(MODE) --server "$(TESTED)"
# Without these programs and packages, chaos would leave out some faults, clients and games.
BUILD_CHAOS = bash tests/setup/debian.sh redis-server && bash tests/setup/node.sh && $(BUILD) --bin chaos
UNLESS_UNKNOWN = || { status=$$?; [[ $$status == 2 && "$(UNKNOWN)" == fine ]]; }
# Arguments that select planted bugs; all if empty.
BUGS ?=

.PHONY: $(shell sed -n 's/^\([a-z-]*\):.*/\1/p' $(MAKEFILE_LIST))

help: ## List the targets.
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "make %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

server: ## Build the server for the demo and the tests: unoptimised, and with fail points.
	$(if $(SERVERV2_BIN),,$(BUILD) --bin serverv2)

demo: server ## Build, then show a battle on three nodes that survives kill -9 of their leader.
	"$(TESTED)" demo

quick: check-source ## Also run the unit and script tests of the crates that changed. BASE=main compares with that commit.
	@bash tests/setup/quick.sh $(BASE)

# Installing mostly waits, so the largest test binary and chaos are compiled meanwhile.
prepare: server
	@$(MAKE) --no-print-directory setup & $(if $(SUITES),,$(BUILD) --test it --bin chaos || true;) wait $$!

test: prepare ## Install what the tests need, then test every feature. SUITES="js/ rust/raft" selects some suites.
	@$(if $(SHARE),SEED=$(SHARE) $(RUNNER) test+share,$(RUNNER) test) "$(TARGET_DIR)/test-logs/test" $(SUITES)

test-all: prepare ## Run every check, including the slow suites. Needs root on Debian.
	@$(RUNNER) all "$(TARGET_DIR)/test-logs/all" $(SUITES)

test-share: prepare ## Run the slow suites that the changes since BASE=… affect, and the share of the rest that SEED=N chooses.
	@$(RUNNER) share "$(TARGET_DIR)/test-logs/share" $(SUITES)

test-rust: ## Run all Rust tests, including the slow ones.
	@$(MAKE) --no-print-directory test-all SUITES=rust/

test-clients: ## Run all tests with socket.io-client, python-socketio and a browser, including the slow ones.
	@$(MAKE) --no-print-directory test-all SUITES="js/ python"

check-source: ## Check formatting, conventions and docs, without building the server.
	cargo fmt --all --check
	@cargo fetch --locked --quiet
	cargo test --locked --quiet -p serverv2-source-checks

check: check-source setup ## Also check lints, types and licences. Changes no file.
	@bash tests/setup/clippy.sh
	@bash tests/setup/deny.sh
	@bash tests/setup/lint.sh

check-macos: ## Type-check the server for macOS on ARM. Needs micromamba.
	bash tests/setup/conda.sh "$(TARGET_DIR)/macos" zig cargo:rust=1.96 lib/rustlib/aarch64-apple-darwin:rust-std-aarch64-apple-darwin -- \
		bash tests/setup/macos.sh "$(TARGET_DIR)/macos" $(FEATURES)

fix: ## Format the code in place.
	cargo fmt --all
	@bash tests/setup/node.sh
	cd tests/js && git ls-files -z '../../web/*.js' ':!../../web/vendor' | xargs -0 node_modules/.bin/biome format --write

load: ## Fill a node with 10,000 idle sockets and 500 battles; fails if players wait too long. Set LOAD to change the load.
	cargo bench --locked --bench load -- $(LOAD)

fuzz: ## Fuzz all parsers in parallel for FOR=60 seconds (or 10m, 1h). AREAS="peers disk" selects some.
	bash tests/setup/fuzz.sh $(if $(filter command% environment%,$(origin FOR)),$(FOR),60) $(AREAS)

abuse: ## 200 battles beside 2,000 hostile sockets; fails if honest players are affected. Set ABUSE to change the load.
	cargo $(if $(SERVERV2_BIN),test --workspace $(FEATURES),bench) --locked --bench abuse -- $(ABUSE)

bench: ## Compare the server with hand-written ones, or with the build AGAINST=…. BENCH=once is shorter.
	@bash tests/setup/debian.sh
	@bash tests/setup/node.sh
	$(if $(AGAINST),,bash tests/setup/node.sh tests/bench/rivals && $(WITH_RELEASE) node tests/bench/rivals.mjs)
	$(if $(AGAINST),,cargo bench --locked --bench compare -- $(BENCH))
	$(WITH_RELEASE) node tests/bench/$(if $(AGAINST),followers.mjs "$(AGAINST)" $(BENCH),scaling.mjs pack --engines=quickjs)
	$(if $(AGAINST),,$(WITH_RELEASE) node tests/bench/seats.mjs)
	$(if $(AGAINST),,$(WITH_RELEASE) node tests/bench/engines.mjs runner chess showdown)
	$(if $(AGAINST),,$(WITH_RELEASE) node tests/bench/boardgame-io.mjs)
	$(if $(AGAINST),,cargo bench --locked -p serverv2-rules --bench rounds)

scaling: ## Measure the capacity of 1, 3 and 9 nodes, the cost of a move, and failover. SCALING="light availability" selects parts.
	@bash tests/setup/node.sh
	$(WITH_RELEASE) node tests/bench/scaling.mjs $(SCALING)

setup: ## Install the programs and packages that the tests need; quick if they are installed.
	@bash tests/setup/debian.sh
	@bash tests/setup/node.sh
	@bash tests/setup/python.sh

soak: ## Kill nodes with tiny Raft logs repeatedly for a minute; fails if a command is lost or applied twice.
	cargo test --locked --workspace --bench soak

outage: ## Kill, flush, fill and freeze Redis during battles; fails if a request is lost or rejected.
	cargo test --locked --workspace --bench outage -- $(OUTAGE)

mixed: server ## Play battles during a rolling upgrade from the previous release, or from the commit PREVIOUS.
	@bash tests/setup/node.sh
	$(if $(NODEJS_20),,bash tests/setup/conda.sh "$(TARGET_DIR)/nodejs-20" bin/node:nodejs=20 -- true)
	previous=$$(bash tests/setup/previous.sh "$(PREVIOUS)" "$(TARGET_DIR)"); SERVERV2_PREVIOUS="$$previous" \
		NODEJS_20="$(or $(NODEJS_20),$(TARGET_DIR)/nodejs-20/bin/node)" cargo test --locked --workspace --test it -- --ignored real_older_build released::; \
		SERVERV2_PREVIOUS="$$previous" $(WITH_SERVER) node --test --test-name-pattern='rolling upgrade' tests/js/rules/{owner,starts}.test.mjs

compose-test: server ## Kill and partition the containers of docker-compose.yml during battles. Needs root on Debian.
	@bash tests/setup/debian.sh
	@bash tests/setup/node.sh
	$(WITH_SERVER) bash tests/compose/run.sh
	$(BUILD_CHAOS)
	$(WITH_SERVER) CHAOS_BIN="$(CHAOS_BIN)" bash tests/compose/signals.sh

proxy-test: server ## Restart three nodes in turn behind each documented configuration of nginx and HAProxy.
	@bash tests/setup/debian.sh nginx:nginx-light
	@bash tests/setup/node.sh
	$(WITH_SERVER) node --test --test-reporter=spec tests/js/deploy/proxies.test.mjs

kubernetes-test: server ## Schedule docs/kubernetes.yaml on a real control plane, and follow the documented procedures. Needs root on Debian.
	@bash tests/setup/debian.sh ip:iproute2 iptables
	@bash tests/setup/node.sh
	$(WITH_SERVER) bash tests/setup/conda.sh "$(TARGET_DIR)/kubernetes" \
		etcd kubectl:kubernetes-client kube-apiserver:kubernetes-server kube-proxy:kubernetes-node -- \
		unshare --net node --test --test-reporter=spec tests/js/deploy/kubernetes.test.mjs

valkey-test: server ## Run the Redis tests against Valkey.
	@bash tests/setup/node.sh
	$(WITH_SERVER) bash tests/setup/conda.sh "$(TARGET_DIR)/valkey" valkey-server -- \
		bash tests/setup/as-redis.sh bash -c 'node --test tests/js/redis-writes.test.mjs && \
			cargo test --locked --workspace --test it -- --test-threads=4 redis::'

conformance: $(if $(BASE_URL),,server) ## Check the wire protocol of BASE_URL=http://…[,…], or of one and three nodes built here.
	$(WITH_SERVER) BASE_URL="$(BASE_URL)" bash tests/setup/run-conformance.sh $(CONFORMANCE)

alerts: server ## Produce the cause of each alert under a real Prometheus. SCENARIOS="NodeIsGone one-node" selects some.
	@bash tests/setup/debian.sh
	@bash tests/setup/node.sh
	$(WITH_SERVER) node tests/js/alerts/run.mjs $(SCENARIOS)

journey: server ## Random players and an operator on three nodes for FOR=90s, from SEED=N on; shrinks a failure. SCRIPT=… replays one. BROWSERS=1 plays on /play/, and CORRESPONDENCE=1 for days.
	@bash tests/setup/node.sh
	$(WITH_SERVER) node tests/js/journey/run.mjs $(if $(BROWSERS),--browsers) $(if $(CORRESPONDENCE),--correspondence) \
		$(if $(SCRIPT),--replay "$(SCRIPT)",--for $(FOR) $(if $(SEED),--seed $(SEED)))

test-damage: server ## Damage a large data directory, and check that the node serves nothing from the damaged part.
	$(WITH_SERVER) node --test tests/js/long/damage.test.mjs

chaos: server ## Inject faults into three nodes for FOR=90s, check invariants, write target/chaos/…/report.html. MODE=netns needs root.
	$(BUILD_CHAOS)
	$(CHAOS) $(if $(SEED),--seed $(SEED)) --for $(FOR) --out "$(TARGET_DIR)/chaos" $(UNLESS_UNKNOWN)
ifneq ($(and $(GAMES),$(filter-out compose,$(MODE))),)
	@# This seed kills a node during each of the two games within 12 s.
	$(CHAOS) --games $(GAMES) --seed 377 --for 12s --faults kill-leader,kill-any,kill-all \
		--out "$(TARGET_DIR)/chaos/games" $(UNLESS_UNKNOWN)
endif

chaos-conclusive: ## Run chaos with SEED=N, and with the next seed if a fault may not have been injected. A failure is final.
	$(MAKE) chaos SEED=$(or $(SEED),1) UNKNOWN=fine
	if grep -q '"verdict": *"unknown"' "$(TARGET_DIR)/chaos/seed-$(or $(SEED),1)/verdict.json" \
		$(if $(GAMES),"$(TARGET_DIR)/chaos/games/seed-377/verdict.json"); then \
		$(MAKE) chaos SEED=$$(($(or $(SEED),1) + 1)); \
	fi

chaos-nodejs: server ## Kill nodes and their runners during battles whose rules run in Node.js.
	$(BUILD_CHAOS)
	$(CHAOS) --games harbour-node --seed 1 --for 40s --faults kill-runners,kill-leader,kill-all \
		--out "$(TARGET_DIR)/chaos/nodejs" $(UNLESS_UNKNOWN)

chaos-owner: server ## Inject faults into the owners of scripted battles for FOR=90s, in both replication modes.
	$(BUILD_CHAOS)
	$(CHAOS) --games rounds,rounds-state $(if $(SEED),--seed $(SEED)) --for $(FOR) \
		--faults dying-runners,slow-node,broken-relay,old-owner,kill-any --out "$(TARGET_DIR)/chaos/owner" $(UNLESS_UNKNOWN)

chaos-clocks: server ## Aim faults at players who have seconds left, in the built-in game and both replication modes, for FOR=60s each.
	$(BUILD_CHAOS)
	for game in built-in blitz blitz-state; do \
		$(CHAOS) --tight-clocks --overlap $$([[ $$game == built-in ]] || echo --games $$game) $(if $(SEED),--seed $(SEED)) \
			--for $(if $(filter command% environment%,$(origin FOR)),$(FOR),60s) --out "$(TARGET_DIR)/chaos/clocks/$$game" \
			$(UNLESS_UNKNOWN) || exit; \
	done

flood-test: server ## Play fifty battles beside every kind of flood. Needs an idle host.
	$(WITH_SERVER) cargo test --locked --workspace --test it -- --ignored load::floods::

netns-test: server ## Test the packet faults and the cleanup of chaos's netns mode. Needs root on Linux.
	$(BUILD_CHAOS)
	$(WITH_SERVER) CHAOS_BIN="$(CHAOS_BIN)" CHAOS_OUT="$(TARGET_DIR)/chaos/netns" \
		CHAOS_TESTS="$$(cargo test --locked --workspace --bin chaos --no-run --message-format=json 2>/dev/null | \
			sed -n 's/.*"executable":"\([^"]*chaos-[^"]*\)".*/\1/p')" bash tests/netns/run.sh

bugs: ## Check that chaos detects each planted bug. BUGS="--only a,b" or "--rotate 5" selects some.
	$(BUILD_CHAOS)
	bash chaos/bugs/plant.sh "$(TARGET_DIR)/planted"
	$(BUILD) --bin serverv2-planted --manifest-path "$(TARGET_DIR)/planted/Cargo.toml" --target-dir "$(TARGET_DIR)"
	"$(CHAOS_BIN)" bugs $(if $(SEED),--seed $(SEED)) $(BUGS) --out "$(TARGET_DIR)/chaos/bugs" --server "$(SERVER)-planted"

machine-bugs: ## Check that the state machine's random logs detect each bug that is planted in it.
	bash machine/tests/bugs/run.sh

properties: ## Try all cases of the state machine's random properties, in an optimised build.
	cargo test --locked --workspace --config profile.dev.package.serverv2-machine.opt-level=2 --test properties -- random_logs damage::

pin: ## At a release, store generated logs with the results that this version gives.
	cargo test --locked --workspace --test properties -- --ignored pin_this_version

sim: ## Run one simulated cluster per seed: SEEDS=A..B (default 1 to 100), SEED=N, or FOR=1h.
	$(BUILD) --bin sim
	"$(TARGET_DIR)/debug/sim" --seeds $(SEEDS) $(if $(SEED),--seed $(SEED)) \
		$(if $(filter command% environment%,$(origin FOR)),--for $(FOR)) $(if $(SHOW),--show) $(if $(PLANTED),--planted $(PLANTED))

package: ## Build a tarball, a .deb, an image and the npm packages in target/dist. ARCH=aarch64 cross-compiles; PACKAGE_BINARY=… packs an existing binary.
	bash packaging/build.sh "$(TARGET_DIR)/dist"

package-test: package ## Check the packages, then install, use, upgrade and remove the .deb in a clean Debian. Needs root on Debian.
	bash packaging/test/files.sh "$(TARGET_DIR)/dist" "$(TARGET_DIR)/package-test"
	bash packaging/test/debian.sh "$(TARGET_DIR)/dist" "$(TARGET_DIR)/package-test"

screenshot: setup server ## Retake docs/failover.png, the picture in the README.
	$(WITH_SERVER) node tests/js/screenshot.mjs
