# raft-kv: one makefile for everything. `make help` lists what it can do.
#
# Objects and programs go to $(BUILD) only. CC, CFLAGS, CPPFLAGS, LDFLAGS are appended to, never overridden.

CC       ?= gcc
BUILD    ?= build
PREFIX   ?= /usr/local
SAN      ?=
# Packages are built with compilers that nobody has seen yet, and set it empty.
WERROR   ?= -Werror
PKGS     := libzmq libevent libsystemd libxxhash
PKGCONF  ?= pkg-config

# A sanitizer build has objects of its own.
comma    := ,
ifneq ($(SAN),)
OUT      := $(BUILD)/san-$(subst $(comma),-,$(SAN))
SANFLAGS := -fsanitize=$(SAN) -fno-sanitize-recover=all -fno-omit-frame-pointer
else
OUT      := $(BUILD)
SANFLAGS :=
endif
VERSION  := 0.5.0
# Another number when replicator.h breaks what it promises to programs.
SONAME   := libreplicator.so.0

WARN := -Wall -Wextra -Wconversion -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wswitch-enum -Wvla \
        -Wundef -Wpointer-arith -Wwrite-strings $(WERROR)
ALL_CPPFLAGS = -I. -I$(OUT)/generated -D_GNU_SOURCE -DRAFT_KV_VERSION='"$(VERSION)"' $(PKG_CFLAGS) $(CPPFLAGS)
# Tests count instructions with valgrind, which on Debian 12 cannot read clang's DWARF 5.
DEBUG_INFO   = -g$(if $(findstring clang,$(CC)), -gdwarf-4)
ALL_CFLAGS   = -std=gnu11 -O2 $(DEBUG_INFO) -fPIC -fvisibility=hidden '-ffile-prefix-map=$(CURDIR)=.' $(WARN) $(SANFLAGS) $(CFLAGS)
ALL_LDFLAGS  = $(SANFLAGS) $(if $(LTO),$(LTO_LINK)) $(LDFLAGS)
# With gcc, what is installed is optimised across files when it is linked. The objects also hold ordinary code, which tests link. That is
# much quicker, but not reproducible in another directory. LTO= turns this off.
ifeq ($(origin LTO),undefined)
LTO         := $(if $(SAN)$(filter -flto%,$(CFLAGS)),,$(shell LC_ALL=C $(CC) -v 2>&1 | grep -q '^gcc version' && echo yes))
endif
LTO_COMPILE  = $(if $(and $(LTO),$(filter-out tests/%,$<)),-flto -ffat-lto-objects)
LTO_LINK     = $(if $(filter $(PROGRAMS) $(OUT)/$(SONAME),$@),-flto=auto '-ffile-prefix-map=$(CURDIR)=.',-fno-lto)

# Asked for once a run and only when something is compiled.
PKG_CFLAGS = $(eval PKG_CFLAGS := $$(or $$(shell $(PKGCONF) --cflags $(PKGS) && echo ' '),$$(error \
             packages for building are missing: run packaging/install-deps build)))$(PKG_CFLAGS)
pkg_libs   = $(shell $(PKGCONF) --libs $(1))
XXH_LIBS   = $(eval XXH_LIBS := $$(call pkg_libs,libxxhash))$(XXH_LIBS)
ZMQ_LIBS   = $(eval ZMQ_LIBS := $$(call pkg_libs,libzmq))$(ZMQ_LIBS)
EVENT_LIBS = $(eval EVENT_LIBS := $$(call pkg_libs,libevent_core))$(EVENT_LIBS)
HTTP_LIBS  = $(eval HTTP_LIBS := $$(call pkg_libs,libevent_extra))$(HTTP_LIBS)
SD_LIBS    = $(eval SD_LIBS := $$(call pkg_libs,libsystemd))$(SD_LIBS)
CMOCKA_LIBS = $(eval CMOCKA_LIBS := $$(call pkg_libs,cmocka))$(CMOCKA_LIBS)
# Debian 12 ships no .pc file for it. Only programs can be linked with its static library.
INI_LIBS   = -liniparser

# V=1 shows the commands.
ifeq ($(V),)
Q   := @
say  = @echo '  $(1)'
else
Q   :=
say  = @:
endif

# What is built ----------------------------------------------------------------------------------------

KV         := $(wildcard kv/*/*.c)
RAFT       := $(wildcard daemon/raft/*.c)
STORAGE    := $(wildcard daemon/storage/*.c)
TRANSPORT  := $(wildcard daemon/transport/*.c)
REPLICATOR := $(wildcard daemon/replicator/*.c daemon/replicator/*/*.c)
CONFIG     := $(wildcard daemon/config/*.c)
KEYS_SRC   := $(wildcard daemon/keys/*.c)
SERVICE    := $(wildcard daemon/service/*.c)
METRICS    := $(wildcard daemon/metrics/*.c)
PAGE       := $(wildcard daemon/page/*.c)
RAFTD      := $(wildcard daemon/*.c)
ENGINE     := $(wildcard bridge/engine/*.c bridge/base/*.c)
BRIDGE     := $(wildcard bridge/*.c bridge/front/*.c bridge/line/*.c bridge/resp/*.c)
# The simulator has its own sockets.
FRONT_SYSTEM := $(addprefix bridge/front/,socket.c listen.c)
RAFTCTL    := $(wildcard bridge/raftctl/*.c)
CLIENTS    := $(wildcard bridge/common/*.c)
SIM        := $(wildcard tests/sim/*.c)
BENCH      := $(wildcard tests/bench/*.c)
LINEARIZABILITY := $(filter-out %/main.c,$(wildcard tests/linearizability/*.c))
FUZZ       := $(wildcard tests/fuzz/fuzz_*.c)
UNIT       := $(wildcard tests/unit/test_*.c)
UNIT_LIB   := $(filter-out $(UNIT),$(wildcard tests/unit/*.c))
RAFTCTL_PURE := $(addprefix bridge/raftctl/,compare.c rolling.c terminal.c)

obj = $(patsubst %.c,$(OUT)/obj/%.o,$(1))

PROGRAMS := $(addprefix $(OUT)/,raftd raft-bridge raftctl)
LIBS     := $(foreach l,page kv replicator raft storage transport keys config service metrics,$(OUT)/lib$(l).a)
TESTS    := $(patsubst tests/unit/%.c,$(OUT)/tests/%,$(UNIT))

.PHONY: all
all: programs $(OUT)/raft-linearizability $(if $(BENCH),$(OUT)/raft-bench $(OUT)/raft-delay) $(if $(SIM),$(OUT)/raft-sim)

# What is installed.
.PHONY: programs
programs: $(PROGRAMS) $(OUT)/$(SONAME)

$(OUT)/obj/%.o: %.c Makefile
	@mkdir -p $(@D)
	$(call say,CC $<)
	$(Q)$(CC) $(ALL_CPPFLAGS) $(LTO_COMPILE) $(ALL_CFLAGS) -MMD -MP -c $< -o $@

# Texts that are parts of the programs, as C strings: the sample configuration, which raftctl init writes; the page for browsers; what the
# events in the journal mean.
define text
$(OUT)/generated/$(1).inc: $(2)
	@mkdir -p $$(@D)
	$$(Q)sed -e 's/[\\"]/\\&/g' -e 's/^/"/' -e 's/$$$$/\\n"/' $$< >$$@
endef
PAGE_TEXTS := $(foreach f,index.html page.css page.js icon.svg,page_$(subst .,_,$(f)))
$(eval $(call text,raft_conf,packaging/raft.conf))
$(eval $(call text,raft_catalog,systemd/raft.catalog))
$(foreach f,index.html page.css page.js icon.svg,$(eval $(call text,page_$(subst .,_,$(f)),daemon/page/$(f))))
$(OUT)/obj/bridge/raftctl/init.o: $(OUT)/generated/raft_conf.inc
$(OUT)/obj/daemon/page/files.o: $(PAGE_TEXTS:%=$(OUT)/generated/%.inc)
$(OUT)/obj/daemon/page/catalogue.o: $(OUT)/generated/raft_catalog.inc

define archive
$(OUT)/lib$(1).a: $(call obj,$(2))
	@rm -f $$@
	@$(AR) rcs $$@ $$^
endef
$(eval $(call archive,kv,$(KV)))
$(eval $(call archive,raft,$(RAFT)))
$(eval $(call archive,storage,$(STORAGE)))
$(eval $(call archive,transport,$(TRANSPORT)))
$(eval $(call archive,replicator,$(REPLICATOR)))
$(eval $(call archive,config,$(CONFIG)))
$(eval $(call archive,keys,$(KEYS_SRC)))
$(eval $(call archive,service,$(SERVICE)))
$(eval $(call archive,metrics,$(METRICS)))
$(eval $(call archive,page,$(PAGE)))
$(eval $(call archive,engine,$(ENGINE)))
$(eval $(call archive,clients,$(CLIENTS)))
# What the simulator shares with raftd and raft-bridge.
$(eval $(call archive,shared,daemon/admission.c daemon/answers.c daemon/changes.c daemon/expiry.c))
$(eval $(call archive,front,$(filter-out $(FRONT_SYSTEM),$(wildcard bridge/front/*.c bridge/line/*.c bridge/resp/*.c))))

REPLICATOR_LIBS := $(foreach l,replicator raft storage transport keys config,$(OUT)/lib$(l).a)

# What others embed: the same objects as in raftd, and only what replicator.h declares is seen from outside.
$(OUT)/$(SONAME): $(call obj,$(REPLICATOR) $(RAFT) $(STORAGE) $(TRANSPORT) $(KEYS_SRC) $(CONFIG)) daemon/replicator/libreplicator.map
	$(call say,LINK $@)
	$(Q)$(CC) $(ALL_LDFLAGS) -shared -Wl,-soname,$(SONAME) -Wl,--version-script=daemon/replicator/libreplicator.map \
		$(if $(SAN),,-Wl,-z,defs) $(filter %.o,$^) $(ZMQ_LIBS) -liniparser $(XXH_LIBS) -lpthread -o $@
$(OUT)/libreplicator.pc: packaging/libreplicator.pc.in Makefile
	$(Q)mkdir -p $(@D)
	$(Q)sed -e 's|@PREFIX@|$(PREFIX)|' -e 's|@LIBDIR@|$(LIBDIR)|' -e 's|@VERSION@|$(VERSION)|' $< >$@.$$$$ && mv $@.$$$$ $@

$(OUT)/raftd: $(call obj,$(RAFTD)) $(REPLICATOR_LIBS) $(OUT)/libservice.a $(OUT)/libpage.a $(OUT)/libmetrics.a $(OUT)/libkv.a
	$(call say,LINK $@)
	$(Q)$(CC) $(ALL_LDFLAGS) $^ $(ZMQ_LIBS) $(HTTP_LIBS) $(EVENT_LIBS) $(SD_LIBS) $(INI_LIBS) $(XXH_LIBS) -lpthread -o $@
$(OUT)/raft-bridge: $(call obj,$(BRIDGE)) $(OUT)/libengine.a $(OUT)/libclients.a $(OUT)/libtransport.a $(OUT)/libkeys.a $(OUT)/libconfig.a $(OUT)/libservice.a $(OUT)/libpage.a $(OUT)/libmetrics.a $(OUT)/libkv.a
	$(call say,LINK $@)
	$(Q)$(CC) $(ALL_LDFLAGS) $^ $(ZMQ_LIBS) $(HTTP_LIBS) $(EVENT_LIBS) $(SD_LIBS) $(INI_LIBS) $(XXH_LIBS) -lpthread -o $@
# raftctl reads and makes data directories of stopped members, hence the storage and the codec of configurations.
$(OUT)/raftctl: $(call obj,$(RAFTCTL) $(wildcard bridge/line/*.c)) $(OUT)/libengine.a $(OUT)/libclients.a $(OUT)/libstorage.a \
		$(OUT)/libraft.a $(OUT)/libtransport.a $(OUT)/libkeys.a $(OUT)/libconfig.a $(OUT)/libpage.a $(OUT)/libmetrics.a $(OUT)/libkv.a
	$(call say,LINK $@)
	$(Q)$(CC) $(ALL_LDFLAGS) $^ $(ZMQ_LIBS) $(INI_LIBS) $(XXH_LIBS) -lpthread -o $@
$(OUT)/raft-bench: $(call obj,$(BENCH)) $(OUT)/libkv.a
	$(call say,LINK $@)
	$(Q)$(CC) $(ALL_LDFLAGS) $^ $(EVENT_LIBS) $(XXH_LIBS) -lm -lpthread -o $@
$(OUT)/raft-delay: $(call obj,tests/bench/delay/main.c)
	$(call say,LINK $@)
	$(Q)$(CC) $(ALL_LDFLAGS) $^ -o $@
SIM_PARTS = $(call obj,$(SIM) $(LINEARIZABILITY)) $(foreach l,shared front engine clients,$(OUT)/lib$(l).a) $(REPLICATOR_LIBS) $(OUT)/libkv.a
$(OUT)/raft-sim: $(SIM_PARTS)
	$(call say,LINK $@)
	$(Q)$(CC) $(ALL_LDFLAGS) $^ $(ZMQ_LIBS) $(INI_LIBS) $(XXH_LIBS) -lpthread -o $@
$(OUT)/raft-linearizability: $(call obj,$(LINEARIZABILITY) tests/linearizability/main.c)
	$(call say,LINK $@)
	$(Q)$(CC) $(ALL_LDFLAGS) $^ $(XXH_LIBS) -o $@
# Unit tests are linked after every change, so with the linker that takes a quarter of the time.
FAST_LINKER = $(eval FAST_LINKER := $$(if $$(shell command -v ld.gold),-fuse-ld=gold))$(FAST_LINKER)
# In archives, or every unit test would hold them.
$(eval $(call archive,unit,$(UNIT_LIB) $(RAFTCTL_PURE)))
$(eval $(call archive,linearizability,$(LINEARIZABILITY)))
# These link the part of the simulator, or of a program, that they test.
$(OUT)/tests/test_wires: $(call obj,bridge/common/wires.c)
$(OUT)/tests/test_sim_plan: $(call obj,tests/sim/plan.c tests/sim/world.c)
$(OUT)/tests/test_applications: $(call obj,daemon/applications.c daemon/admission.c)
$(OUT)/tests/test_writes: $(call obj,$(filter-out daemon/main.c daemon/writes.c,$(RAFTD)))
$(OUT)/tests/%: $(OUT)/obj/tests/unit/%.o $(foreach l,unit front engine clients,$(OUT)/lib$(l).a) $(LIBS) $(OUT)/liblinearizability.a
	@mkdir -p $(@D)
	$(call say,LINK $@)
	$(Q)$(CC) $(FAST_LINKER) $(ALL_LDFLAGS) $(filter %.o,$^) $(filter %.a,$^) $(CMOCKA_LIBS) $(ZMQ_LIBS) $(HTTP_LIBS) $(EVENT_LIBS) $(SD_LIBS) $(INI_LIBS) $(XXH_LIBS) -lpthread -o $@

-include $(shell find $(OUT)/obj -name '*.d' 2>/dev/null)
.SECONDARY:

# For people -------------------------------------------------------------------------------------------

NODES ?= 5
DIR   ?= $(BUILD)/run

.PHONY: help deps build-deps run check check-all tests unit sanitized unit-sanitized sim sim-replays sim-seeds sim-more sim-tests e2e e2e-quick e2e-slow \
	bench bench-calls bench-large check-layering check-journal check-style check-docs lint tidy format clean

help:
	@echo 'make                        build everything, optimised, assertions on'
	@echo 'make run [NODES=5 DIR=…]    install what is missing, build, start a local cluster with a bridge for nc'
	@echo 'make check                  install what is missing, build, run the tests that a change usually breaks: five minutes on two cores'
	@echo 'make check-all [SIM_MINUTES=0.5]  all tests: also with sanitizers, slow ones, packages; so long new seeds for the simulator'
	@echo 'make unit | sim | e2e       one kind of test'
	@echo 'make mutants [MUTANT=…]     deliberate bugs, which the simulator must find; make coverage: what it reaches'
	@echo 'make history                what clients see under faults, for Knossos and porcupine, in $(BUILD)/history'
	@echo 'make fuzz [FUZZ_SECONDS=20] random bytes for what parses; needs clang'
	@echo 'make bench [PEER=etcd,redis]  measure speed and processor time, also of other stores; JSON goes to $(BUILD)/bench.json'
	@echo 'make bench HOSTS=1          members on hosts of their own with a round trip of 0.5 ms, beside the etcd of Debian 13; needs root'
	@echo 'make bench BASE=REVISION    what a change did: another revision and this tree in turn, and instructions for one operation'
	@echo 'make bench ENCRYPTED=1      what encryption costs: a cluster with keys and one without in turn'
	@echo 'make bench WATCHERS=1        how soon a change reaches 1,000 connections that watch, beside etcd'
	@echo 'make bench DISTURBED=1       how much longer clients wait during snapshots, joins, expiry and scans'
	@echo 'make bench FAILOVER=1        how long clients wait for another leader'
	@echo 'make bench-calls            the system calls of a put, and of a cluster that nobody uses'
	@echo 'make bench REDIS=1          redis-benchmark on raft-kv and on redis-server, and the line protocol at the same loads'
	@echo 'make bench-large [KEYS=10000000]  a million keys: memory, disk, snapshots, an empty member, a restart'
	@echo 'make SAN=address,undefined  with sanitizers (also SAN=thread); objects in $(BUILD)/san-…'
	@echo 'make deb | rpm               packages, in $(BUILD)/deb and $(BUILD)/rpm'
	@echo 'make image                  a container image, $(BUILD)/raft-kv-image.tar'
	@echo 'make install DESTDIR=… PREFIX=/usr/local SYSCONFDIR=/etc LIBDIR=… UNITDIR=…'
	@echo 'make lint                   clang-tidy, pyflakes and mypy on the files that are newer than this rule'
	@echo 'make check-layering check-journal check-style check-docs tidy format clean deps'

deps:
	@packaging/install-deps
build-deps:
	@packaging/install-deps build

# The commands for a fresh machine install what is missing, and then compile on all cores.
run: build-deps
	+@tests/steps 'compile=programs'
	packaging/run-local --bin $(OUT) --nodes $(NODES) --dir '$(DIR)'

# What a change usually breaks, and what is left: tests/README.md. The first step stops everything when it fails.
CHECK := 'compile=all tests' 'rules for layers, journal, style and pages=check-layering check-journal check-style check-docs' 'unit tests=unit' \
	'simulator: plans that once failed, the same 100 seeds=sim-replays sim-seeds' 'end-to-end tests=e2e-quick'
CHECK_MORE := 'compile with sanitizers=sanitized' 'unit tests with sanitizers=unit-sanitized' 'simulator: more seeds, its own tests=sim-more sim-tests' \
	'slow end-to-end tests=e2e-slow' 'linters=lint'

check: deps
	+@tests/steps $(CHECK)
check-all: deps
	+@tests/steps $(CHECK) $(CHECK_MORE)

# Built but not run.
tests: $(TESTS)

# One of the tests runs raft-bridge. Those that take longest begin first.
LONG_TESTS := $(addprefix $(OUT)/tests/test_,bridge_turns linearizability storage_snapshot_crash raft_random storage_crash)
unit: $(TESTS) $(PROGRAMS)
	@tests/side-by-side $(LONG_TESTS) $(filter-out $(LONG_TESTS),$(TESTS))

# A second set of objects.
sanitized:
	+@$(MAKE) SAN=address,undefined programs tests
unit-sanitized:
	+@$(MAKE) SAN=address,undefined unit

# Plans that once failed, seeds that are always the same, and new ones, other ones each time: a failure prints the command that
# repeats it and leaves the smallest plan that still fails, a replay file, in $(BUILD). SIM_MINUTES=0: no new ones.
SIM_SEEDS      ?= 1-100
SIM_MORE_SEEDS ?= 101-200
SIM_MINUTES    ?= 0.5
SIM_JOBS       ?= $(shell nproc)
sim_run = $(OUT)/raft-sim --jobs $(SIM_JOBS) --quiet --out $(BUILD)
sim: sim-replays sim-seeds sim-more
sim-replays: $(OUT)/raft-sim
	@tests/side-by-side $(foreach replay,$(wildcard tests/sim/replays/*.replay),'$(OUT)/raft-sim --replay $(replay)')
sim-seeds: $(OUT)/raft-sim
	$(sim_run) --seeds $(SIM_SEEDS)
sim-more: $(OUT)/raft-sim
	$(sim_run) --seeds $(SIM_MORE_SEEDS)
	$(if $(filter-out 0,$(SIM_MINUTES)),$(sim_run) --minutes $(SIM_MINUTES))

# The simulator's own tests: its driver, equal histories whatever the compiler, mutants that still apply.
sim-tests: $(OUT)/raft-sim mutants-check
	@tests/side-by-side --timeout 1800 'tests/sim/test_determinism --build $(BUILD)' 'tests/sim/test_driver $(OUT)/raft-sim' \
		'tests/sim/test_leases $(OUT)/raft-sim'

e2e e2e-quick e2e-slow: all
	@python3 tests/e2e/run.py --bin $(OUT) $(patsubst e2e%,-%,$(filter-out e2e,$@))

.PHONY: history
history: build-deps
	+@tests/steps 'compile=programs'
	tests/linearizability/jepsen-history --bin $(OUT) $(BUILD)/history

# With BASE, this tree against another revision. With ENCRYPTED, a cluster with keys against one without. With REDIS, clients of Redis.
# With WATCHERS, clients that watch. With DISTURBED, clients while the members are busy. With FAILOVER, clients without a leader. Otherwise this
# tree, and beside it the stores that PEER names.
BASE_BIN = $(BUILD)/revisions/$(subst /,-,$(BASE))
bench: build-deps
	+@tests/steps 'compile=all'
ifneq ($(BASE),)
	@echo 'compile $(BASE)'
	@tests/build-revision '$(BASE)' '$(BASE_BIN)'
	python3 tests/bench/compare.py --bin $(OUT) --base '$(BASE_BIN)' --json $(BUILD)/bench-base.json $(BENCH_OPTIONS)
else ifneq ($(HOSTS),)
	@packaging/install-deps image
	python3 tests/bench/bench.py --bin $(OUT) --hosts --peer etcd --json $(BUILD)/bench-hosts.json $(BENCH_OPTIONS)
else ifneq ($(ENCRYPTED),)
	python3 tests/bench/compare.py --bin $(OUT) --encrypted --only speed --json $(BUILD)/bench-encrypted.json $(BENCH_OPTIONS)
else ifneq ($(WATCHERS),)
	python3 tests/bench/watchers.py --bin $(OUT) --json $(BUILD)/bench-watchers.json $(BENCH_OPTIONS)
else ifneq ($(DISTURBED),)
	python3 tests/bench/disturbed.py --bin $(OUT) --json $(BUILD)/bench-disturbed.json $(BENCH_OPTIONS)
else ifneq ($(FAILOVER),)
	python3 tests/bench/failover.py --bin $(OUT) --json $(BUILD)/bench-failover.json $(BENCH_OPTIONS)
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

check-layering: $(LIBS) programs
	@tests/check-layering $(OUT)
check-journal check-style check-docs:
	@tests/$@

# What is newer than the linters: tests/lint. raftctl's source includes the generated file.
lint: $(PAGE_TEXTS:%=$(OUT)/generated/%.inc) $(OUT)/generated/raft_conf.inc $(OUT)/generated/raft_catalog.inc
	@tests/lint $(ALL_CPPFLAGS)

SOURCES := $(KV) $(RAFT) $(STORAGE) $(TRANSPORT) $(REPLICATOR) $(CONFIG) $(KEYS_SRC) $(SERVICE) $(METRICS) $(PAGE) $(RAFTD) $(ENGINE) $(BRIDGE) $(RAFTCTL) $(CLIENTS) $(SIM) \
           $(BENCH) $(LINEARIZABILITY) tests/linearizability/main.c $(FUZZ) $(UNIT) $(UNIT_LIB)

tidy:
	clang-tidy --quiet $(SOURCES) -- -std=gnu11 $(ALL_CPPFLAGS)

format:
	clang-format -i $(SOURCES) $(wildcard kv/*/*.h daemon/*.h daemon/*/*.h daemon/*/*/*.h bridge/*.h bridge/*/*.h tests/*/*.h)

# install, deb, rpm, image
include packaging/packages.mk

clean:
	rm -rf $(BUILD)

# Fuzzing needs clang: make fuzz FUZZ_SECONDS=60
FUZZ_SECONDS ?= 20
FUZZERS := $(patsubst tests/fuzz/%.c,$(BUILD)/fuzz/%,$(FUZZ))
.PHONY: fuzz
fuzz: $(FUZZERS)
	@for f in $(FUZZERS); do mkdir -p $$f.corpus && \
		$$f -max_total_time=$(FUZZ_SECONDS) -max_len=65536 -print_final_stats=0 -verbosity=0 $$f.corpus || exit 1; done
$(BUILD)/fuzz/%: tests/fuzz/%.c $(KV) $(CONFIG) $(KEYS_SRC) daemon/transport/wire.c bridge/common/line.c \
		$(ENGINE) $(wildcard bridge/line/*.c bridge/resp/*.c) tests/unit/resp_world.c
	@mkdir -p $(@D)
	$(call say,FUZZ $@)
	$(Q)clang $(ALL_CPPFLAGS) -std=gnu11 -g -O1 -fsanitize=fuzzer,address,undefined $^ $(INI_LIBS) $(XXH_LIBS) -o $@

# The simulator against deliberate bugs (tests/sim/mutants/README.md), and how much of the code it reaches (tests/sim/README.md).
# make mutants [MUTANT='name …'] [MUTANT_OPTIONS='--jobs 2 --max-seconds 60']
.PHONY: mutants mutants-check coverage
mutants mutants-check: export MUTANT_COMPILE = $(CC) $(ALL_CPPFLAGS) $(ALL_CFLAGS)
mutants: export MUTANT_LINK = $(CC) $(ALL_LDFLAGS) $(FAST_LINKER)
mutants: export MUTANT_LIBS = $(SIM_PARTS) $(ZMQ_LIBS) $(INI_LIBS) $(XXH_LIBS) -lpthread
mutants: $(OUT)/raft-sim
	python3 tests/sim/mutants/run.py --build $(OUT)/mutants --original $< $(MUTANT_OPTIONS) $(MUTANT)
mutants-check:
	@python3 tests/sim/mutants/run.py --build $(OUT)/mutants --check --jobs 2
# Objects of their own, without optimisation: a line of the report is a line of the source.
coverage:
	+$(MAKE) BUILD=$(BUILD)/coverage CC=gcc LTO= CFLAGS='-O0 --coverage' LDFLAGS=--coverage $(BUILD)/coverage/raft-sim
	python3 tests/sim/coverage.py --build $(BUILD)/coverage $(COVERAGE_OPTIONS)
