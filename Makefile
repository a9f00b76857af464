# The commands of this project, and what each one means. `make help` prints them.
#
# CARGO_TARGET_DIR is respected: set it, and everything is built and found there.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

TARGET_DIR := $(if $(CARGO_TARGET_DIR),$(CARGO_TARGET_DIR),target)
SERVER := $(abspath $(TARGET_DIR))/debug/serverv2
# Most tests of tests/it wait for a server, not for the processor: more of them than there are cores.
TEST_THREADS ?= 6
# Names of some of them, whole; all if empty.
TESTS ?=

# Of `make sim`: seeds A..B, or how many from 1 on.
SEEDS ?= 100

# Idle sockets, battles and seconds.
LOAD ?= 10000 500 60

# Hostile sockets, battles and seconds.
ABUSE ?= 2000 200 60

# Of a run of chaos: its mode, its seed (drawn if empty), how long, the binary (else one that is built here). Of `make sim`: one
# seed alone, and how long where that is said.
MODE ?= proxy
SEED ?=
FOR ?= 90s
SERVERV2_BIN ?=
# `fine` where a machine may be too busy to be broken as planned: such a run says nothing, and is no failure.
UNKNOWN ?=
# Games by rules of their own, which a second, short run plays; none if empty. Containers have the built-in one alone.
GAMES ?= harbour,showdown
CHAOS = "$(abspath $(TARGET_DIR))/debug/chaos" run --mode $(MODE) --server "$(if $(SERVERV2_BIN),$(SERVERV2_BIN),$(SERVER))"
UNLESS_UNKNOWN = || { status=$$?; [[ $$status == 2 && "$(UNKNOWN)" == fine ]]; }
# Which bugs are planted: all if empty; and where.
BUGS ?=
PLANTED_TREE := $(abspath $(TARGET_DIR))/planted

.PHONY: help demo test quick check fix load abuse fuzz bench setup test-rust test-clients conformance mixed compose-test chaos netns-test bugs sim package package-test

help: ## Print what can be made.
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "make %-14s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

demo: ## Build, then show a battle on three nodes that survives kill -9 of their leader.
	@# With the features of all programs: dependencies with others would all be built once more after `make test`.
	cargo build --locked --workspace --bin serverv2
	"$(SERVER)" demo

test: setup test-rust test-clients conformance ## Install what the tests need, then run all of them.

quick: ## Run the unit and script tests of the crates that changed. BASE=main compares with that commit.
	@bash tests/setup/quick.sh $(BASE)

check: ## Format, lints (those of the tests' scripts, too), licences: reads only.
	cargo fmt --all --check
	@# All targets, but not the tests inside the library that the simulation compiles: those are of `raft`.
	cargo clippy --locked --workspace --lib --bins --tests --benches -- -D warnings
	@bash tests/setup/deny.sh
	@bash tests/setup/lint.sh

fix: ## Format the code in place.
	cargo fmt --all

load: ## Fill a node with 10,000 idle sockets and 500 battles; fails if anybody suffers. Set LOAD for others.
	cargo bench --locked --bench load -- $(LOAD)

fuzz: ## Random input for each reader of foreign bytes, all side by side for FOR=60 seconds (or 10m, 1h); AREAS="peers disk" for some.
	bash tests/setup/fuzz.sh $(if $(filter command% environment%,$(origin FOR)),$(FOR),60) $(AREAS)

abuse: ## 200 battles beside 2,000 hostile sockets; fails if anybody honest suffers. Set ABUSE for others.
	cargo bench --locked --bench abuse -- $(ABUSE)

bench: ## Ours beside what a studio would write itself, nodes and rules, as ratios; and target/bench/compare.html.
	@bash tests/setup/debian.sh
	@bash tests/setup/node.sh
	cargo bench --locked --bench compare
	cargo bench --locked -p serverv2-rules --bench rounds

setup: ## Install the programs and packages that the tests need; quick when they are there.
	@bash tests/setup/debian.sh
	@bash tests/setup/node.sh
	@bash tests/setup/python.sh

test-rust: ## Unit tests, property tests, and tests/it against real processes.
	cargo test --locked --workspace --no-fail-fast -- --test-threads=$(TEST_THREADS) $(if $(TESTS),--exact $(TESTS))

test-clients: ## Clients that others wrote: socket.io-client and python-socketio.
	@# As the tests build it: dependencies with other features would all be built once more.
	cargo test --locked --workspace --no-run
	SERVERV2_BIN="$(SERVER)" bash tests/setup/run-clients.sh

mixed: ## A battle while nodes of the commit PREVIOUS, of behaviour level 1, become this version, one by one.
	SERVERV2_PREVIOUS="$$(bash tests/setup/previous.sh "$(PREVIOUS)" "$(abspath $(TARGET_DIR))/previous")" \
		cargo test --locked --test it -- --ignored a_real_older_build

compose-test: ## The containers of docker-compose.yml, killed and cut off while players fight; as root on Debian.
	@bash tests/setup/debian.sh
	@bash tests/setup/node.sh
	cargo test --locked --workspace --no-run
	SERVERV2_BIN="$(SERVER)" bash tests/compose/run.sh
	cargo build --locked --workspace --bin serverv2 --bin chaos
	SERVERV2_BIN="$(SERVER)" CHAOS_BIN="$(abspath $(TARGET_DIR))/debug/chaos" bash tests/compose/signals.sh

conformance: ## The contract, asked of BASE_URL=http://…[,…], or else of one and of three nodes built here.
ifndef BASE_URL
	cargo test --locked --workspace --no-run
endif
	SERVERV2_BIN="$(SERVER)" BASE_URL="$(BASE_URL)" bash tests/setup/run-conformance.sh $(CONFORMANCE)

chaos: ## Break a cluster of three for FOR=90s by the plan of SEED, judge it, and write target/chaos/…/report.html. MODE=netns as root.
	@# All programs in one go: dependencies with other features would all be built once more.
	cargo build --locked --workspace --bin serverv2 --bin chaos
	$(CHAOS) $(if $(SEED),--seed $(SEED)) --for $(FOR) --out "$(abspath $(TARGET_DIR))/chaos" $(UNLESS_UNKNOWN)
ifneq ($(and $(GAMES),$(filter-out compose,$(MODE))),)
	@# By the plan of this seed a node is killed in each of two games within so short a time.
	$(CHAOS) --games $(GAMES) --seed 377 --for 12s --faults kill-leader,kill-any,kill-all \
		--out "$(abspath $(TARGET_DIR))/chaos/games" $(UNLESS_UNKNOWN)
endif

netns-test: ## What the kernel does to packets in chaos's mode netns, and that nothing outlives it; as root on Linux.
	@bash tests/setup/debian.sh
	@bash tests/setup/node.sh
	cargo build --locked --workspace --bin serverv2 --bin chaos
	SERVERV2_BIN="$(SERVER)" CHAOS_BIN="$(abspath $(TARGET_DIR))/debug/chaos" \
		CHAOS_TESTS="$$(cargo test --locked --workspace --bin chaos --no-run --message-format=json 2>/dev/null | \
			sed -n 's/.*"executable":"\([^"]*chaos-[^"]*\)".*/\1/p')" bash tests/netns/run.sh

bugs: ## Plant one bug after the other in a server and see that chaos notices. BUGS=--only a,b or "--rotate 5" for some.
	@# All programs in one go: dependencies with other features would all be built once more.
	cargo build --locked --workspace --bin serverv2 --bin chaos
	@# In a copy of the sources, and under a name of its own, so that nothing takes this binary for the server.
	bash chaos/bugs/plant.sh "$(PLANTED_TREE)/tree"
	cargo build --locked --workspace --bin serverv2 --manifest-path "$(PLANTED_TREE)/tree/Cargo.toml" --target-dir "$(abspath $(TARGET_DIR))"
	cp "$(SERVER)" "$(PLANTED_TREE)/serverv2"
	"$(abspath $(TARGET_DIR))/debug/chaos" bugs $(if $(SEED),--seed $(SEED)) $(BUGS) --out "$(abspath $(TARGET_DIR))/chaos/bugs" \
		--server "$(if $(SERVERV2_BIN),$(SERVERV2_BIN),$(PLANTED_TREE)/serverv2)"

sim: ## Clusters in simulated time, one for each of SEEDS=A..B (100: 1 to 100), or of SEED=N alone, or FOR=1h.
	@# With the features of all programs: dependencies with others would all be built once more.
	cargo build --locked --workspace --bin sim
	"$(abspath $(TARGET_DIR))/debug/sim" --seeds $(SEEDS) $(if $(SEED),--seed $(SEED)) \
		$(if $(filter command% environment%,$(origin FOR)),--for $(FOR)) $(if $(SHOW),--show) $(if $(PLANTED),--planted $(PLANTED))

package: ## A tarball, a .deb and an image in target/dist. ARCH=aarch64 for that machine, PACKAGE_BINARY=… to pack a built server.
	bash packaging/build.sh "$(abspath $(TARGET_DIR))/dist"

package-test: package ## What it makes, and the .deb on a clean Debian: installed, a battle, upgraded, removed; as root on Debian.
	bash packaging/test/files.sh "$(abspath $(TARGET_DIR))/dist" "$(abspath $(TARGET_DIR))/package-test"
	bash packaging/test/debian.sh "$(abspath $(TARGET_DIR))/dist" "$(abspath $(TARGET_DIR))/package-test"
