# Part of the Makefile: the benchmarks. README.md in this folder describes them.

.PHONY: bench bench-calls bench-large

all: $(OUT)/raft-bench $(OUT)/raft-delay $(OUT)/raft-hosts
LOAD_GENERATOR := $(call sources,tests/bench/load)
$(OUT)/raft-bench: $(call obj,$(filter-out %/channel_tls.c,$(LOAD_GENERATOR))) $(LIBKV)
	$(call link,$(EVENT_LIBS) $(XXH_LIBS) -lm -lpthread)
$(OUT)/raft-bench-tls: $(call obj,$(filter-out %/channel_plain.c,$(LOAD_GENERATOR))) $(LIBKV)
	$(call link,$(call pkg_libs,openssl) $(EVENT_LIBS) $(XXH_LIBS) -lm -lpthread)
$(OUT)/raft-delay: $(call obj,$(call sources,tests/bench/delay))
	$(call link)
SHARE_CONTEXT = -Wl,--wrap=zmq_context_new
$(OUT)/raft-hosts: $(call obj,$(call sources,tests/bench/hosts)) $(LIBKV) $(LIBCOMMON)
	$(call link,$(SHARE_CONTEXT) $(BASE_LIBS))

# README.md lists the variables that choose a benchmark. Without any, this tree is measured, and beside it the stores that PEER names.
BASE_BIN = $(BUILD)/revisions/$(subst /,-,$(BASE))
bench: build-deps
	+@tests/tools/steps 'compile=all'
ifneq ($(HOSTS)$(findstring etcd-tls,$(PEER)),)
	@packaging/install-deps bench
	+@tests/tools/steps 'compile=$(OUT)/raft-bench-tls'
endif
ifneq ($(HOSTS),)
	@packaging/install-deps image
endif
ifneq ($(BASE),)
	@echo 'compile $(BASE)'
	@tests/tools/build-revision '$(BASE)' '$(BASE_BIN)'
endif
ifneq ($(LATENCY),)
	python3 tests/bench/latency.py --bin $(OUT) $(if $(BASE),--base '$(BASE_BIN)') $(if $(HOSTS),--hosts) --json $(BUILD)/bench-latency.json \
		$(BENCH_OPTIONS)
else ifneq ($(BATCHES),)
	python3 tests/bench/batches.py --bin $(OUT) $(if $(BASE),--base '$(BASE_BIN)') --json $(BUILD)/bench-batches.json $(BENCH_OPTIONS)
else ifneq ($(BASE),)
	python3 tests/bench/compare.py --bin $(OUT) --base '$(BASE_BIN)' $(if $(HOSTS),--hosts) --json $(BUILD)/bench-base.json $(BENCH_OPTIONS)
else ifneq ($(HOSTS),)
	python3 tests/bench/bench.py --bin $(OUT) --hosts --peer etcd,etcd-tls --json $(BUILD)/bench-hosts.json $(BENCH_OPTIONS)
else ifneq ($(ENCRYPTED),)
	python3 tests/bench/compare.py --bin $(OUT) --encrypted --only speed --json $(BUILD)/bench-encrypted.json $(BENCH_OPTIONS)
else ifneq ($(WATCHERS),)
	python3 tests/bench/watchers.py --bin $(OUT) --json $(BUILD)/bench-watchers.json $(BENCH_OPTIONS)
else ifneq ($(DISTURBED),)
	python3 tests/bench/disturbed.py --bin $(OUT) --json $(BUILD)/bench-disturbed.json $(BENCH_OPTIONS)
else ifneq ($(FAILOVER),)
	python3 tests/bench/failover.py --bin $(OUT) --json $(BUILD)/bench-failover.json $(BENCH_OPTIONS)
else ifneq ($(SENTINEL),)
	@packaging/install-deps bench
	python3 tests/bench/sentinel.py --bin $(OUT) --json $(BUILD)/bench-sentinel.json $(BENCH_OPTIONS)
else ifneq ($(FLEET),)
	python3 tests/bench/fleet.py --bin $(OUT) --json $(BUILD)/bench-fleet.json $(BENCH_OPTIONS)
else ifneq ($(SYNC),)
	python3 tests/bench/sync.py --bin $(OUT) --json $(BUILD)/bench-sync.json $(BENCH_OPTIONS)
else ifneq ($(BUSY),)
	python3 tests/bench/busy.py --bin $(OUT) --json $(BUILD)/bench-busy.json $(BENCH_OPTIONS)
else ifneq ($(HTTP),)
	@packaging/install-deps bench
	python3 tests/bench/http_gateway.py --bin $(OUT) --json $(BUILD)/bench-http.json $(BENCH_OPTIONS)
else ifneq ($(DISCOVERY),)
	@packaging/install-deps bench
	python3 tests/bench/discovery.py --bin $(OUT) --json $(BUILD)/bench-discovery.json $(BENCH_OPTIONS)
else ifneq ($(COSTS),)
	@packaging/install-deps bench
	python3 tests/bench/costs.py --bin $(OUT) --json $(BUILD)/bench-costs.json $(BENCH_OPTIONS)
else ifneq ($(CACHE),)
	python3 tests/bench/cache.py --bin $(OUT) --json $(BUILD)/bench-cache.json $(BENCH_OPTIONS)
else ifneq ($(REDIS),)
	python3 tests/bench/as_redis.py --bin $(OUT) --json $(BUILD)/bench-redis.json $(BENCH_OPTIONS)
else
	python3 tests/bench/bench.py --bin $(OUT) --json $(BUILD)/bench.json $(if $(PEER),--peer $(PEER)) $(BENCH_OPTIONS)
endif

# Hardly depends on what else runs on the machine.
bench-calls: all
	python3 tests/bench/calls.py --bin $(OUT) --json $(BUILD)/bench-calls.json $(BENCH_OPTIONS)

# A million keys, or KEYS: memory, disk, snapshots under load, an empty member, a restart.
bench-large: all
	python3 tests/bench/large.py --bin $(OUT) --json $(BUILD)/bench-large.json $(if $(KEYS),--keys $(KEYS)) $(BENCH_OPTIONS)
