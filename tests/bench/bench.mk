# Part of the Makefile: the benchmarks. README.md in this folder describes them.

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

# `make bench-NAME` runs the script NAME.py, with an underscore for each hyphen.
BENCHMARKS := $(addprefix bench-,as-redis batches busy cache calls costs discovery disturbed failover fleet http-gateway large latency \
              sentinel sync watchers)
.PHONY: bench bench-encrypted $(BENCHMARKS) prepare-bench install-bench-deps

BASE_BIN = $(BUILD)/revisions/$(subst /,-,$(BASE))
# $(call bench_run,SCRIPT,NAME OF THE RESULT,OPTIONS) runs a script, which rejects BASE or HOSTS if it has no such comparison.
bench_run = $(strip python3 tests/bench/$(1).py --bin $(OUT) $(if $(BASE),--base '$(BASE_BIN)') $(if $(HOSTS),--hosts) \
            --json $(BUILD)/$(2).json $(3)) $(BENCH_OPTIONS)

bench: prepare-bench
ifneq ($(BASE),)
	$(call bench_run,compare,bench-base)
else ifneq ($(HOSTS),)
	$(call bench_run,bench,bench-hosts,--peer etcd$(comma)etcd-tls)
else
	$(call bench_run,bench,bench,$(if $(PEER),--peer $(PEER)))
endif
bench-encrypted: prepare-bench
	$(call bench_run,compare,$@,--encrypted --only speed)
$(BENCHMARKS): bench-%: prepare-bench
	$(call bench_run,$(subst -,_,$*),$@,$(SCRIPT_OPTIONS))
bench-large: SCRIPT_OPTIONS = $(if $(KEYS),--keys $(KEYS))
bench-%:
	$(error there is no benchmark $@; the benchmarks are $(sort bench bench-encrypted $(BENCHMARKS)))

# These need other stores or load generators.
bench-costs bench-discovery bench-http-gateway bench-sentinel: install-bench-deps
install-bench-deps: prepare-bench
	@packaging/install-deps bench

prepare-bench: build-deps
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
