# The commands of this project, each one line that can be typed as well.

.PHONY: build package package-cluster test race ci lint crash chaos etcd kubernetes bench-etcd failover goredis smoke compat differential extremes bench bench-memory bench-elements bench-vectorsets bench-compaction bench-cluster bigkeys docs

# As in the packages; only the race detector needs cgo.
export CGO_ENABLED = 0
export GOFLAGS := $(shell go env GOFLAGS) -trimpath

build:
	go build -o redoubt ./cmd/redoubt

# What users install, into dist/out; ARCHS="amd64 arm64" for other architectures than this machine's.
package:
	bash dist/package.sh

# The package on three machines, which are namespaces; it needs root.
package-cluster: package
	bash test/dist/cluster.sh "$$(ls -t dist/out/redoubt_*_$$(dpkg --print-architecture).deb | head -n 1)"

test:
	go test ./...

race:
	CGO_ENABLED=1 go test -race -short ./...

ci:
	bash .ci/run

lint:
	go vet ./... && go test ./internal/lint && go run honnef.co/go/tools/cmd/staticcheck@v0.8.2 ./...

# ROUNDS of kill -9 under load. SERVER=redis tests the checker itself.
ROUNDS ?= 30
SERVER ?= redoubt
crash:
	go test ./test/crash -count=1 -timeout 2h -v -run TestKill -args -rounds $(ROUNDS) -server "$(SERVER)"

# Three nodes under faults of processes, networks, disks, clocks and the membership, for DURATION; all is checked after each ROUND.
# ONLY="kill,power" are faults and WORK="queues,leases" workloads by parts of their names; what went wrong is kept in FOLDER.
# OPTIONS="--durability replicated" are more arguments for every node. With MIXED=0.4.0 some members run that release.
DURATION ?= 10m
ROUND ?= 4m
INTERVAL ?= 2s
SEED ?= 0
chaos:
	go test ./test/chaos -run 'TestChaos|Check' -count=1 -timeout 24h -v -args -duration $(DURATION) -round $(ROUND) -interval $(INTERVAL) \
		-seed $(SEED) -only "$(ONLY)" -work "$(WORK)" -folder "$(FOLDER)" -shards=$(or $(SHARDS),false) -replica=$(or $(REPLICA),false) -large "$(LARGE)" \
		-backup=$(or $(BACKUP),true) -options "$(OPTIONS)" -mixed "$(MIXED)" -old "$(OLD)"

# Deterministic simulations of a group and of shards; see docs/design/simulation.md. SEED=7 repeats one run and prints its last events.
# TIME=24h simulates that long, from SEED on. OF=replica or OF=shards chooses one. ARGS="-lines 500"
.PHONY: simulate simulate-bugs
simulate:
	go test $(addprefix ./,$(or $(OF),replica shards)) -run 'TestSimulation$$' -count=1 -cpu 1 -timeout 0 -v \
		-args -seed $(SEED) -simulated $(or $(TIME),0) $(ARGS)

# Plants bugs, which the simulations must find. ONLY=lease chooses some by name. ARGS="-cpu-time 1m"
simulate-bugs:
	go test ./test/simulate -run 'TestPlantedBugs/$(ONLY)' -count=1 -timeout 0 -v -args -plant -seed $(SEED) $(ARGS)

# The larger models of read leases, with the counterexample for each rule. It takes half a minute.
.PHONY: read-model
read-model:
	go test ./replica/internal/readindex -run Model -count=1 -v -args -full-model

# A rolling upgrade from a release: PREVIOUS=0.2.0. OLD is its program; by default it is built (see CONTRIBUTING.md).
# CHANGED rounds of random arguments.
.PHONY: upgrade golden golden-released
PREVIOUS ?= last
CHANGED ?= 20
upgrade:
	go test ./test/upgrade -count=1 -timeout 2h -v -args -previous $(PREVIOUS) -old "$(OLD)" -changed $(CHANGED) -seed $(SEED)

# What the cases of test/release/cases.txt lead to: at the semantics version that is not released yet, and by the source of each release.
golden:
	go test ./sm -count=1 -run TestGoldenUnreleased -args -rewrite

golden-released:
	go test ./sm -count=1 -timeout 1h -run TestGoldenRecord -args -record

# etcd's clients, here and with Debian's etcd.
etcd:
	go test -C test/etcd -count=1 -timeout 1h -v . -args -requests 30000 -seed $(SEED)

# The tests of Kubernetes' etcd3 store and watch cache, against this server. The first build is long. Some of them need to run side by side.
kubernetes: build
	REDOUBT=$(CURDIR)/redoubt go test -C test/etcd/kubernetes -vet=off -count=1 -timeout 1h -p 1 -parallel 4 \
		k8s.io/apiserver/pkg/storage/etcd3 k8s.io/apiserver/pkg/storage/cacher

# The programs of Kubernetes and Helm from conda-forge, installed with micromamba unless KUBERNETES has them in bin.
.PHONY: kubernetes-import helm
KUBERNETES ?= $(HOME)/.cache/redoubt-tests/kubernetes-1.34.3
$(KUBERNETES)/bin/helm:
	micromamba create -y -p $(KUBERNETES) -c conda-forge kubernetes-server=1.34.3 kubernetes-client=1.34.3 kubernetes-helm=4.2.0

# kube-apiserver moves from Debian's etcd to this server and back, and must see the same objects.
kubernetes-import: $(KUBERNETES)/bin/helm
	go test -C test/etcd -vet=off -count=1 -v -run TestKubernetesMoves . -args -kubernetes $(KUBERNETES)/bin

# The Helm chart on a real kube-apiserver, and its pods as processes in network namespaces; it needs root.
helm: build $(KUBERNETES)/bin/helm
	go test -C test/etcd -vet=off -count=1 -v -run TestHelmChart . -args -kubernetes $(KUBERNETES)/bin
	test/dist/pods.py ./redoubt $(KUBERNETES)/bin/helm

# etcd's own client against three nodes of this server and three of etcd.
bench-etcd:
	go run ./bench/cluster -as-etcd -against etcd -tests write,read,event -where leader -clients 1,64 -conns 4 -keys 5000 -seconds 1.2 $(ARGS)

# The pause that clients of the other nodes notice when the leader is killed, KILLS times.
KILLS ?= 30
failover:
	go test ./test/cluster -count=1 -timeout 1h -v -run TestFailover -args -kills $(KILLS) -pause 2s

# Continuous backup to a real S3 server: TLS, a full and a slow bucket, killed leaders, 20 restores, moving slots.
# It needs micromamba, openssl and curl.
.PHONY: s3
s3:
	bash test/backup/s3.sh

# Failovers, differing settings, wrong clocks, copies of a disk and lost objects, for DURATION: an ok status must mean a right restore.
.PHONY: backup-faults
backup-faults:
	go test ./test/backup -count=1 -timeout 24h -v -run TestOkMeansRestorable -args -duration $(DURATION) -seed $(SEED) $(ARGS)

# The alarms that take half a minute.
.PHONY: alarms
alarms:
	go test ./test/cluster -count=1 -v -run 'TestFrozenSource|TestMemberThatGetsNoEntries|TestStatusNames' -args -slow-alarms

goredis:
	cd test/goredis && go test -count=1 ./...
	cd test/queue && go test -count=1 ./...
	cd test/embed && go test -count=1 ./...
	cd test/manifests && go test -count=1 ./...

# Client libraries that use search and JSON: RedisVL, Redis OM, LangChain, LangGraph. It needs npm and micromamba.
.PHONY: frameworks
frameworks: build
	test/frameworks/run.sh $(CURDIR)/redoubt

smoke:
	go test -count=1 ./test/smoke

# Redis' own test suite in external mode; UNITS="unit/type/string unit/multi" for some of it.
compat:
	go run ./test/tcl -units "$(UNITS)" -server "$(SERVER)"

# A node with a gigabyte gets random requests with arguments at their extremes. DURATION=1h SEED=7 ARGS="-program /usr/bin/redoubt"
extremes:
	go test ./test/extremes -count=1 -timeout 0 -v -args -long -duration $(DURATION) -seed $(SEED) $(ARGS)

# What job queues, limiters and caches send, at ten times the usual size, on a node with a gigabyte and on redis-server.
.PHONY: workloads
workloads:
	go test ./test/workloads -count=1 -timeout 1h -v -args -all $(ARGS)

# Random commands here and on redis-server, with the same replies. ARGS="-seed 7 -families lists,sets"
# AGAINST names the program: a redis-server of 7.0, 7.4, 8.6 or 8.8, or a valkey-server of 9.1. Its version chooses the commands and the known differences.
COMMANDS ?= 1000000
AGAINST ?= redis-server
differential:
	go test ./test/differential -count=1 -timeout 2h -v -run TestDifferential -args -commands $(COMMANDS) -against "$(AGAINST)" -server "$(SERVER)" $(ARGS)

# Compared with redis-server, with an fsync before every acknowledgement; ARGS="-runs 3 -tests SET", ARGS="-tests writes,lrange,hot".
bench:
	go run ./bench/compare $(ARGS)

# ARGS="-keys 10000000 -ttl 24h", ARGS="-shape zset": hashes, hash, zset, list, ints, set
bench-memory:
	go run ./bench/memory -server redis $(ARGS)
	go run ./bench/memory -server redoubt $(ARGS)

# The memory of elements of collections, compared with redis-server, as a table
bench-elements:
	go run ./bench/memory -elements $(ARGS)

# As a cache, next to redis-server without a log. ARGS="-parts memory,page -maxmemory 64 -args '--io-threads 2'"
.PHONY: bench-cache
bench-cache:
	go run ./bench/cache $(ARGS)

# Vector sets compared with those of Redis 8. ARGS="-against /path/to/redis-server -members 50000"
bench-vectorsets:
	go run ./bench/vectorsets $(ARGS)

# JSON and Bloom filters, next to strings and to Kvrocks, which it installs with micromamba. Then the waits of another client during
# commands on large values. ARGS="-tests JSON -pipeline 16"
.PHONY: bench-types
KVROCKS ?= $(HOME)/.cache/redoubt-tests/kvrocks-2.14.0
$(KVROCKS)/bin/kvrocks:
	micromamba create -y -p $(KVROCKS) -c conda-forge kvrocks=2.14.0

bench-types: $(KVROCKS)/bin/kvrocks
	go run ./bench/types -kvrocks $< $(ARGS)
	$(MAKE) bigkeys ARGS="-commands @types -redis=false -bars worst -worst 100ms -tries 3"

# What continuous backup costs: throughput, lag, and the memory of a restore. PARTS=throughput or restore; CHANGES=3600000
.PHONY: bench-backup
bench-backup: build
	bash bench/backup.sh ./redoubt

# Search, next to Kvrocks, and to Debian's redis-redisearch if that is installed. ARGS="-parts vectors -redis8 /path/to/redis-server"
REDISEARCH ?= $(wildcard /usr/lib/redis/modules/redisearch.so)
.PHONY: bench-search
bench-search: $(KVROCKS)/bin/kvrocks
	go run ./bench/search -kvrocks $< -redisearch "$(REDISEARCH)" $(ARGS)

bench-compaction:
	go run ./bench/compaction $(ARGS)

# Three nodes compared with three of etcd and three of redis-server; ARGS="-seconds 2 -runs 1 -clients 50 -tests write -where leader"
bench-cluster:
	bash bench/cluster/tools.sh
	go run ./bench/cluster $(ARGS)

# The pages that are generated from tables.
docs:
	go test ./conf -run TestDocumentation -args -rewrite
	go test ./server -run TestCommandsPage -args -rewrite

# How long large commands delay another client, here and in redis-server. ARGS="-commands @tour -nodes 3"
bigkeys:
	go test -count=1 -timeout 2h -v ./test/bigkeys -run Commands -args -measure -elements 1000000 $(ARGS)

# How long the freeing of large keys delays another client. ARGS="-elements 1000000"
.PHONY: bigkeys-upkeep
bigkeys-upkeep:
	go test -count=1 -timeout 1h -v ./test/bigkeys -skip Commands -args -measure $(ARGS)
