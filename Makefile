# `make help` lists the targets.
#
# All targets respect CARGO_TARGET_DIR.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

TARGET_DIR := $(if $(CARGO_TARGET_DIR),$(CARGO_TARGET_DIR),target)
SERVER := $(abspath $(TARGET_DIR))/debug/serverv2
# Most tests in tests/it wait for a server rather than use the CPU, so more run at once than there are cores.
TEST_THREADS ?= 6
# Full names of the tests to run; all if empty.
TESTS ?=

# Scenarios or alerts for `make alerts`; all if empty.
SCENARIOS ?=

# Seeds for `make sim`: a range A..B, or a count starting from 1.
SEEDS ?= 100

# Idle sockets, battles and seconds.
LOAD ?= 10000 500 60

# Servers and loads for `make bench` (all if empty); `once` runs one round instead of three. Games and numbers of nodes
# for `make scaling`. Both measure SERVERV2_BIN if it is set.
BENCH ?=
SCALING ?=

# Hostile sockets, battles and seconds.
ABUSE ?= 2000 200 60

# For `make chaos`: mode, seed (random if empty), duration, and server binary (built if empty). `make sim` also takes SEED
# and FOR.
MODE ?= proxy
SEED ?=
FOR ?= 90s
SERVERV2_BIN ?=
# Set to `fine` to accept an inconclusive chaos run, which happens when the host is too busy to inject the planned faults.
UNKNOWN ?=
# Scripted games for a second, short chaos run; none if empty. MODE=compose plays only the built-in game.
GAMES ?= harbour,showdown
CHAOS = "$(abspath $(TARGET_DIR))/debug/chaos" run --mode $(MODE) --server "$(if $(SERVERV2_BIN),$(SERVERV2_BIN),$(SERVER))"
UNLESS_UNKNOWN = || { status=$$?; [[ $$status == 2 && "$(UNKNOWN)" == fine ]]; }
# Arguments that select planted bugs (all if empty), and the directory for the patched sources.
BUGS ?=
PLANTED_TREE := $(abspath $(TARGET_DIR))/planted

.PHONY: help alerts test-damage demo test quick check fix load abuse fuzz bench scaling setup test-rust test-clients conformance mixed compose-test proxy-test kubernetes-test valkey-test journey chaos netns-test bugs sim package package-test screenshot

help: ## List the targets.
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "make %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

demo: ## Build, then show a battle on three nodes that survives kill -9 of their leader.
	@# --workspace gives the dependencies the same features in every target, so that they are built only once.
	cargo build --locked --workspace --bin serverv2
	"$(SERVER)" demo

test: setup test-rust test-clients conformance ## Install what the tests need, then run all of them.

quick: ## Run the unit and script tests of the crates that changed. BASE=main compares with that commit.
	@bash tests/setup/quick.sh $(BASE)

check: ## Check formatting, lints, types and licences. Changes no file.
	cargo fmt --all --check
	@# Not --all-targets: that would check the unit tests of `raft` again in the simulation's copy of the library.
	cargo clippy --locked --workspace --lib --bins --tests --benches -- -D warnings
	@bash tests/setup/deny.sh
	@bash tests/setup/lint.sh

fix: ## Format the code in place.
	cargo fmt --all

load: ## Fill a node with 10,000 idle sockets and 500 battles; fails if players wait too long. Set LOAD to change the load.
	cargo bench --locked --bench load -- $(LOAD)

fuzz: ## Fuzz all parsers in parallel for FOR=60 seconds (or 10m, 1h). AREAS="peers disk" selects some.
	bash tests/setup/fuzz.sh $(if $(filter command% environment%,$(origin FOR)),$(FOR),60) $(AREAS)

abuse: ## 200 battles beside 2,000 hostile sockets; fails if honest players are affected. Set ABUSE to change the load.
	cargo bench --locked --bench abuse -- $(ABUSE)

bench: ## Compare the server and the rules interpreter with Node; writes target/bench/compare.html. BENCH=once is shorter.
	@bash tests/setup/debian.sh
	@bash tests/setup/node.sh
	cargo bench --locked --bench compare -- $(BENCH)
	cargo bench --locked -p serverv2-rules --bench rounds

scaling: ## Put the same load on 3, 6 and 12 nodes, and print the busiest node's CPU time. SCALING="showdown 3 12" selects some.
	@bash tests/setup/node.sh
	$(if $(SERVERV2_BIN),,cargo build --locked --release --bin serverv2)
	SERVERV2_BIN="$(or $(SERVERV2_BIN),$(abspath $(TARGET_DIR))/release/serverv2)" node tests/bench/scaling.mjs $(SCALING)

setup: ## Install the programs and packages that the tests need; quick if they are installed.
	@bash tests/setup/debian.sh
	@bash tests/setup/node.sh
	@bash tests/setup/python.sh

test-rust: ## Unit tests, property tests, and tests/it against real processes.
	cargo test --locked --workspace --no-fail-fast -- --test-threads=$(TEST_THREADS) $(if $(TESTS),--exact $(TESTS))

test-clients: ## Tests with socket.io-client, python-socketio and a browser.
	cargo test --locked --workspace --no-run
	SERVERV2_BIN="$(SERVER)" bash tests/setup/run-clients.sh

mixed: ## Play a battle during a rolling upgrade from the commit PREVIOUS to this version.
	SERVERV2_PREVIOUS="$$(bash tests/setup/previous.sh "$(PREVIOUS)" "$(abspath $(TARGET_DIR))/previous")" \
		cargo test --locked --workspace --test it -- --ignored real_older_build

compose-test: ## Kill and partition the containers of docker-compose.yml during battles. Needs root on Debian.
	@bash tests/setup/debian.sh
	@bash tests/setup/node.sh
	cargo test --locked --workspace --no-run
	SERVERV2_BIN="$(SERVER)" bash tests/compose/run.sh
	cargo build --locked --workspace --bin serverv2 --bin chaos
	SERVERV2_BIN="$(SERVER)" CHAOS_BIN="$(abspath $(TARGET_DIR))/debug/chaos" bash tests/compose/signals.sh

proxy-test: ## Restart three nodes in turn behind each documented configuration of nginx and HAProxy.
	@bash tests/setup/debian.sh nginx:nginx-light
	@bash tests/setup/node.sh
	cargo build --locked --workspace --bin serverv2
	SERVERV2_BIN="$(SERVER)" node --test --test-reporter=spec tests/js/deploy/proxies.test.mjs

kubernetes-test: ## Schedule docs/kubernetes.yaml on a real control plane, and follow the documented procedures.
	@bash tests/setup/node.sh
	cargo build --locked --workspace --bin serverv2
	SERVERV2_BIN="$(SERVER)" bash tests/setup/conda.sh "$(abspath $(TARGET_DIR))/kubernetes" \
		etcd kubectl:kubernetes-client kube-apiserver:kubernetes-server -- \
		node --test --test-reporter=spec tests/js/deploy/kubernetes.test.mjs

valkey-test: ## Run the Redis tests against Valkey.
	@bash tests/setup/node.sh
	cargo test --locked --workspace --no-run
	SERVERV2_BIN="$(SERVER)" bash tests/setup/conda.sh "$(abspath $(TARGET_DIR))/valkey" valkey-server -- \
		bash tests/setup/as-redis.sh bash -c 'node --test tests/js/redis-writes.test.mjs && \
			cargo test --locked --workspace --test it -- --test-threads=$(TEST_THREADS) redis::'

conformance: ## Check the wire protocol of BASE_URL=http://…[,…], or of one and three nodes built here.
ifndef BASE_URL
	cargo test --locked --workspace --no-run
endif
	SERVERV2_BIN="$(SERVER)" BASE_URL="$(BASE_URL)" bash tests/setup/run-conformance.sh $(CONFORMANCE)

alerts: ## Produce the cause of each alert under a real Prometheus. SCENARIOS="NodeIsGone one-node" selects some.
	cargo build --locked --workspace --bin serverv2
	@bash tests/setup/debian.sh
	@bash tests/setup/node.sh
	SERVERV2_BIN="$(if $(SERVERV2_BIN),$(SERVERV2_BIN),$(SERVER))" node tests/js/alerts/run.mjs $(SCENARIOS)

journey: ## Random players and an operator on three nodes for FOR=90s, from SEED=N on; shrinks a failure. SCRIPT=… replays one.
	cargo build --locked --workspace --bin serverv2
	@bash tests/setup/node.sh
	SERVERV2_BIN="$(if $(SERVERV2_BIN),$(SERVERV2_BIN),$(SERVER))" node tests/js/journey/run.mjs \
		$(if $(SCRIPT),--replay "$(SCRIPT)",--for $(FOR) $(if $(SEED),--seed $(SEED)))

test-damage: ## Damage a large data directory, and check that the node serves nothing from the damaged part.
	cargo build --locked --workspace --bin serverv2
	SERVERV2_BIN="$(if $(SERVERV2_BIN),$(SERVERV2_BIN),$(SERVER))" node --test tests/js/long/damage.test.mjs

chaos: ## Inject faults into three nodes for FOR=90s, check invariants, write target/chaos/…/report.html. MODE=netns needs root.
	cargo build --locked --workspace --bin serverv2 --bin chaos
	$(CHAOS) $(if $(SEED),--seed $(SEED)) --for $(FOR) --out "$(abspath $(TARGET_DIR))/chaos" $(UNLESS_UNKNOWN)
ifneq ($(and $(GAMES),$(filter-out compose,$(MODE))),)
	@# This seed kills a node during each of the two games within 12 s.
	$(CHAOS) --games $(GAMES) --seed 377 --for 12s --faults kill-leader,kill-any,kill-all \
		--out "$(abspath $(TARGET_DIR))/chaos/games" $(UNLESS_UNKNOWN)
endif

netns-test: ## Test the packet faults and the cleanup of chaos's netns mode. Needs root on Linux.
	@bash tests/setup/debian.sh
	@bash tests/setup/node.sh
	cargo build --locked --workspace --bin serverv2 --bin chaos
	SERVERV2_BIN="$(SERVER)" CHAOS_BIN="$(abspath $(TARGET_DIR))/debug/chaos" \
		CHAOS_TESTS="$$(cargo test --locked --workspace --bin chaos --no-run --message-format=json 2>/dev/null | \
			sed -n 's/.*"executable":"\([^"]*chaos-[^"]*\)".*/\1/p')" bash tests/netns/run.sh

bugs: ## Check that chaos detects each planted bug. BUGS="--only a,b" or "--rotate 5" selects some.
	cargo build --locked --workspace --bin serverv2 --bin chaos
	@# Built from a copy of the sources and stored separately, so that it cannot be mistaken for the server.
	bash chaos/bugs/plant.sh "$(PLANTED_TREE)/tree"
	cargo build --locked --workspace --bin serverv2 --manifest-path "$(PLANTED_TREE)/tree/Cargo.toml" --target-dir "$(abspath $(TARGET_DIR))"
	cp "$(SERVER)" "$(PLANTED_TREE)/serverv2"
	"$(abspath $(TARGET_DIR))/debug/chaos" bugs $(if $(SEED),--seed $(SEED)) $(BUGS) --out "$(abspath $(TARGET_DIR))/chaos/bugs" \
		--server "$(if $(SERVERV2_BIN),$(SERVERV2_BIN),$(PLANTED_TREE)/serverv2)"

sim: ## Run one simulated cluster per seed: SEEDS=A..B (default 1 to 100), SEED=N, or FOR=1h.
	cargo build --locked --workspace --profile test --bin sim
	"$(abspath $(TARGET_DIR))/debug/sim" --seeds $(SEEDS) $(if $(SEED),--seed $(SEED)) \
		$(if $(filter command% environment%,$(origin FOR)),--for $(FOR)) $(if $(SHOW),--show) $(if $(PLANTED),--planted $(PLANTED))

package: ## Build a tarball, a .deb and an image in target/dist. ARCH=aarch64 cross-compiles; PACKAGE_BINARY=… packs an existing binary.
	bash packaging/build.sh "$(abspath $(TARGET_DIR))/dist"

package-test: package ## Check the packages, then install, use, upgrade and remove the .deb in a clean Debian. Needs root on Debian.
	bash packaging/test/files.sh "$(abspath $(TARGET_DIR))/dist" "$(abspath $(TARGET_DIR))/package-test"
	bash packaging/test/debian.sh "$(abspath $(TARGET_DIR))/dist" "$(abspath $(TARGET_DIR))/package-test"

screenshot: setup ## Retake docs/failover.png, the picture in the README.
	cargo build --locked --workspace --bin serverv2
	SERVERV2_BIN="$(SERVER)" node tests/js/screenshot.mjs
