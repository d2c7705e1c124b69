# The commands of this project. `make help` lists them.

.PHONY: $(shell sed -n 's/^\([a-z0-9-]*\):.*/\1/p' Makefile)

# One set of flags for everything, since each set fills the build cache again. Only the race detector needs cgo.
# The compiler needs a quarter less CPU time if it collects no garbage below this limit.
export CGO_ENABLED = 0
export GOFLAGS := $(shell go env GOFLAGS) -trimpath '-toolexec=env GOGC=off GOMEMLIMIT=1500MiB'

# The linker turns on our assertions, so tests use what `make build` has compiled. The tag adds Pebble's, and compiles it all again.
ASSERTIONS = $(if $(LONG),-tags invariants,-ldflags=-X=github.com/redoubt-db/redoubt/internal/invariants.linked=true)
# `make lint` runs vet, with more rules than go test does.
TEST = go test -vet=off $(ASSERTIONS)
CAMPAIGN = $(TEST) -count=1 -timeout 0 -v
# One package more than there are CPUs runs while others wait for the disk.
SHORT = -short -p $(shell expr $$(getconf _NPROCESSORS_ONLN) + 1)
SEED ?= 0
DURATION ?= 10m
PEER ?= valkey-server

# Every package of test runs as a suite, except for the corpus and the smoke test. Of those in SPLIT, `make test` runs only the quick
# part (see need.IsQuick), and `make suites` all. In CI and with LONG=1 that part is not run twice.
PACKAGES = $(patsubst $(shell go list -m)%,.%,$(shell go list -e ./...))
SPLIT = ./server ./test/lib/simulate/group
SUITES = $(filter-out ./test/corpus ./test/smoke ./test/manual $(SPLIT),$(filter ./test/%,$(PACKAGES)))
# CI runs these tests in `make lint`. The checks of a release have no such step.
LINTED = $(if $(LONG),,$(if $(REDOUBT_TEST_STRICT),./internal/lint))
MODULES = $(dir $(wildcard test/*/go.mod))
# See test/lib/race. Here and in `make suites`, the slowest packages come first, so that none runs alone at the end.
RACED = ./clients ./server $(sort $(dir $(shell grep -rl --include='*_test.go' 'redoubt/test/lib/race"' .)))

build: ## Build ./redoubt.
	go build -o redoubt ./cmd/redoubt

run: build ## Build ./redoubt, and run a node on 127.0.0.1:6379. ARGS="--port 7000"
	./redoubt $(ARGS)

# go run would report Ctrl-C as a failure.
demo: build ## Run a cache of three with a local member in a temporary folder, and kill its leader on a key.
	@go build -o examples/demo/demo ./examples/demo
	@examples/demo/demo

help: ## List the targets.
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "%-16s %s\n", $$1, $$2 }' Makefile

package: ## Build a .deb and a tarball in dist/out. ARCHS="amd64 arm64"
	bash dist/package.sh

release: ## Build all files that a release publishes in dist/out, with their checksums. It needs helm.
	bash dist/release.sh

docs: ## Generate docs/commands.md, docs/configuration.md, docs/metrics.md and dist/haproxy.cfg.
	$(TEST) ./conf/setup -run TestHAProxyFileOfDist -args -rewrite
	$(TEST) ./conf -run TestDocumentation -args -rewrite
	$(TEST) ./server -run TestCommandsPage -args -rewrite
	$(TEST) ./test/dist -run TestMonitoringNamesRealMetrics -args -rewrite

test: ## Run the package tests, the corpus, the smoke test and five simulated groups. LONG=1 uses all sizes and assertions, but no group.
	@$(if $(LONG),,REDOUBT_TEST_QUICK=1) $(TEST) -timeout 20m $(if $(LONG),,$(SHORT)) \
		$(filter-out $(SUITES) ./test/manual $(if $(LONG)$(REDOUBT_TEST_STRICT),$(SPLIT)) $(LINTED),$(PACKAGES))

# Measurements run without assertions.
suite: ASSERTIONS := $(if $(filter -measure,$(ARGS)),,$(ASSERTIONS))
suite: ## Run one folder of test. NAME=crash RUN=TestKill SKIP=Model ARGS="-rounds 30"
	cd test/$(or $(NAME),$(error NAME must be a folder of test)) && \
		$(CAMPAIGN) -run '$(value RUN)' -skip '$(value SKIP)' ./... -args $(ARGS)

# Suites mostly wait, so the other modules run at the same time. test/overload runs alone, since it takes all CPU time that it can get.
suites: ## Run the folders of test, and the tests of server, that `make test` leaves out. LONG=1 adds Pebble's assertions.
	@$(MAKE) -s -k -j 2 suites-main suites-modules suites-split; code=$$?; $(TEST) -timeout 20m ./test/overload && exit $$code

suites-main:
	$(TEST) -timeout 20m ./test/cluster $(filter-out ./test/overload,$(SUITES))

suites-split:
	$(TEST) -timeout 40m $(if $(LONG),,-short) $(SPLIT) ./test/manual

suites-modules:
	code=0; for module in $(MODULES); do (cd $$module && $(TEST) -count=1 -timeout 20m ./...) || code=1; done; exit $$code

regressions: ## Run the golden states of all releases, and the simulations with all fixed seeds. `make test` has only a few of each.
	$(TEST) -timeout 1h -run 'TestGolden|TestSimulation$$|TestScenario' ./sm ./replica ./shards

race: ## Run all packages with the race detector.
	CGO_ENABLED=1 $(TEST) -race -short -timeout 1h ./...

race-quick: ## Run the concurrent tests with the race detector, without the slow ones.
	@CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 REDOUBT_TEST_QUICK_RACE=1 $(TEST) -race -short -timeout 20m $(RACED)

# For CI, which compiles while other steps wait.
race-compile:
	@CGO_ENABLED=1 go list -race -test -export $(RACED) >/dev/null

lint: ## Run vet, staticcheck and the project's own rules.
	for module in . $(MODULES); do go vet -C $$module ./... || exit; done
	GOGC=300 go run honnef.co/go/tools/cmd/staticcheck@v0.8.2 ./...
	$(TEST) -timeout 1h ./internal/lint

ci: ## Run everything that must pass before a change lands. It installs packages, and needs root. STEPS="lint race"
	bash .ci/run $(STEPS)

release-check: ## Run what must also pass before a release, with new seeds. It needs root and micromamba. SEED=7 STEPS="arm64 big-keys"
	bash .ci/run --release $(SEED) $(STEPS)

golden: ## Record the states that test/lib/release/cases.txt leads to in the unreleased version.
	$(TEST) ./sm -count=1 -run TestGoldenUnreleased -args -rewrite

golden-released: ## Record those states for each release, with its own source.
	$(TEST) ./sm -count=1 -timeout 1h -run TestGoldenRecord -args -record

# OLD is the release's program; by default it is built. CHANGED is the number of rounds with random arguments.
upgrade: ## Test a rolling upgrade from the last release. OLD=/usr/bin/redoubt
	$(CAMPAIGN) ./test/upgrade -args -previous last -old "$(OLD)" -changed $(or $(CHANGED),20) -seed $(SEED)

# Histories are checked after each ROUND, and those that fail are kept in FOLDER.
# ONLY="kill,power" chooses faults and WORK="queues,leases" workloads, by parts of their names.
# OPTIONS="--durability replicated" are more arguments for every node. With MIXED=last some members run the last release.
# CACHE=true wipes, replaces and partitions members with dist/cache.conf instead. SECURE=true adds TLS and a password to that.
# MEMORY=true gives all nodes durability memory.
chaos: ## Inject faults of processes, networks, disks and clocks into real nodes. DURATION=1h SEED=7 SHARDS=true
	$(CAMPAIGN) ./test/chaos -run '$(if $(filter true,$(CACHE)),Ephemeral,TestChaos|Check)' \
		-args -cache=$(or $(CACHE),false) -secure=$(or $(SECURE),false) -memory=$(or $(MEMORY),false) \
		-duration $(DURATION) -round $(or $(ROUND),4m) -interval $(or $(INTERVAL),2s) \
		-seed $(SEED) -only "$(ONLY)" -work "$(WORK)" -folder "$(FOLDER)" -shards=$(or $(SHARDS),false) -replica=$(or $(REPLICA),false) \
		-large "$(LARGE)" -backup=$(or $(BACKUP),true) -options "$(OPTIONS)" -mixed "$(MIXED)" -old "$(OLD)" \
		-locals=$(or $(LOCALS),$(if $(MIXED)$(filter true,$(SHARDS) $(REPLICA)),false,true))

# ONLY chooses scenarios by a regular expression. PEER is a Valkey or Redis; PLOT=FILE measures five loads, and draws them.
overload: ASSERTIONS =
overload: ## Offer three times their capacity to three members, and to another server. ONLY=TLS PEER=valkey-server PLOT=plot.svg
	$(CAMPAIGN) ./test/overload -run '$(if $(PLOT),TestPlot,TestOverload/($(ONLY)))' \
		-args -full -peer "$(PEER)" -plot "$(abspath $(PLOT))" $(ARGS)

restarts: ## Measure what seven client libraries notice of restarts, power losses and freezes, also with Redis. It needs root. ARGS="-rounds 10 -only group"
	bash test/outside/restarts/run.sh $(ARGS)

simulate: ## Simulate faults; see docs/design/simulation.md. OF=replica, shards or group. SEED=7 TIME=24h
	$(CAMPAIGN) $(patsubst ./group,./test/lib/simulate/group,$(addprefix ./,$(or $(OF),replica shards))) -run 'TestSimulation$$' -cpu 1 -args -seed $(SEED) -simulated $(or $(TIME),0) $(ARGS)

mutate: ## Plant random bugs, and list those that no test notices. It takes hours. SEED=7 COUNT=40 OF="commit eviction"
	go run ./test/mutate -seed $(SEED) -count $(or $(COUNT),40) -of "$(OF)" $(ARGS)

extremes: ## Send random requests with extreme arguments to a node with 1 GB. DURATION=1h SEED=7 ARGS="-tries 5"
	$(CAMPAIGN) ./test/extremes -args -long -duration $(DURATION) -seed $(SEED) $(ARGS)

compat: ## Run Redis' own test suite in external mode. UNITS="unit/type/string unit/multi" SHARDS=true
	go run ./test/tcl -units "$(UNITS)" -server "$(or $(SERVER),redoubt)" -shards=$(or $(SHARDS),false)

s3: ## Test continuous backup with a real S3 server. It needs micromamba, openssl and curl.
	bash test/backup/s3.sh

frameworks: build ## Test the client libraries that use search and JSON. It needs npm and micromamba.
	test/frameworks/run.sh $(CURDIR)/redoubt

KUBERNETES ?= $(HOME)/.cache/redoubt-tests/kubernetes-1.34.3
$(KUBERNETES)/bin/helm:
	micromamba create -y -p $(KUBERNETES) -c conda-forge kubernetes-server=1.34.3 kubernetes-client=1.34.3 kubernetes-helm=4.2.0

# Some of the storage tests wait for each other, so they need -parallel.
kubernetes: build $(KUBERNETES)/bin/helm ## Move kube-apiserver from etcd and back, and run its storage tests. It needs micromamba.
	$(MAKE) suite NAME=outside/etcd RUN=TestKubernetes ARGS="-kubernetes $(KUBERNETES)/bin"
	cd test/outside/etcd/kubernetes && REDOUBT=$(CURDIR)/redoubt $(TEST) -count=1 -timeout 1h -p 1 -parallel 4 \
		k8s.io/apiserver/pkg/storage/etcd3 k8s.io/apiserver/pkg/storage/cacher

helm: build $(KUBERNETES)/bin/helm ## Test the Helm chart on kube-apiserver, and run its pods as processes. It needs micromamba and root.
	$(MAKE) suite NAME=outside/etcd RUN=TestHelm ARGS="-kubernetes $(KUBERNETES)/bin"
	test/dist/pods.py ./redoubt $(KUBERNETES)/bin/helm

guests: build package ## Test the package, the images and the chart in a Debian guest under QEMU. It needs root and micromamba. ONLY=image
	bash test/guests/run.sh '$(value ONLY)'

bench: ## Measure the figures of docs/benchmarks.md. ARGS="one-node -only SET"; ARGS=help lists the subcommands.
	go run ./bench $(or $(ARGS),all)

bench-cache: ## Measure a cache, compared with redis-server without a log. ARGS="-traces 'DIR/*.xz'"
	go run ./bench cache $(ARGS)
