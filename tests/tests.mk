# Part of the Makefile: the tests and the checks of the source. README.md in this folder describes them.

SIM             := $(call sources,tests/sim)
LINEARIZABILITY := $(filter-out %/main.c,$(call sources,tests/linearizability))
FUZZ            := $(wildcard tests/fuzz/fuzz_*.c)
UNIT_SOURCES    := $(call sources,tests/unit)
UNIT            := $(foreach f,$(UNIT_SOURCES),$(if $(filter test_%,$(notdir $(f))),$(f)))
FIXTURES        := $(filter-out $(UNIT),$(UNIT_SOURCES))
SOURCES          = $(COMMON) $(KV) $(REPLICATOR) $(RAFTD) $(RAFTCTL) $(BRIDGE) $(HTTP) $(SIM) $(UNIT_SOURCES) $(FUZZ) \
                   $(call sources,tests/bench tests/linearizability tests/soak)

.PHONY: check check-all tests unit sanitized unit-sanitized sim sim-replays sim-seeds sim-more sim-tests e2e e2e-quick e2e-slow \
	check-layering check-journal check-style check-docs check-format lint tidy format

# Programs ---------------------------------------------------------------------------------------------

all: $(OUT)/raft-sim $(OUT)/raft-linearizability

# The bridge without its system calls, and the parts of raftd that need no server. The simulator and the unit tests link them.
$(OUT)/libfront.a: $(call obj,$(filter-out %/socket.c %/socket_file.c %/listen.c %/too_many.c,$(call sources,bridge/front bridge/resp)))
$(OUT)/libshared.a: $(call obj,$(addprefix daemon/raftd/,limits/admission.c operations/answers.c requests/watches.c requests/expiry.c))
$(OUT)/liblinearizability.a: $(call obj,$(LINEARIZABILITY))
$(OUT)/libunit.a: $(call obj,$(FIXTURES) $(addprefix daemon/raftctl/,commands/compare.c commands/rolling.c join/token.c terminal.c))

SIM_PARTS = $(call obj,$(SIM) $(LINEARIZABILITY)) $(OUT)/libshared.a $(OUT)/libfront.a $(LIBREPLICATOR) $(LIBKV) $(LIBCOMMON)
$(OUT)/raft-sim: $(SIM_PARTS)
	$(call link,$(BASE_LIBS))
$(OUT)/raft-linearizability: $(call obj,$(LINEARIZABILITY) tests/linearizability/main.c)
	$(call link,$(XXH_LIBS))

# Each test_NAME.c below unit/ becomes $(OUT)/tests/test_NAME, so the names must be unique.
test_program = $(OUT)/tests/$(basename $(notdir $(1)))
TESTS := $(foreach f,$(UNIT),$(call test_program,$(f)))
$(foreach f,$(UNIT),$(eval $(call test_program,$(f)): $(call obj,$(f))))
# These also link the part of the simulator, or of a program, that they test.
$(OUT)/tests/test_sim_plan: $(call obj,tests/sim/plan.c tests/sim/world.c)
$(OUT)/tests/test_applications: $(call obj,daemon/raftd/limits/applications.c daemon/raftd/limits/admission.c)
$(OUT)/tests/test_writes: $(call obj,$(filter-out %/main.c %/writes.c,$(RAFTD)))
HTTP_PURE := $(addprefix bridge/http/,arena.c decode.c encode.c plan.c records.c side_keys.c)
$(OUT)/tests/test_http: $(call obj,$(HTTP_PURE))
# Unit tests are linked after every change, so they use the linker that takes a quarter of the time.
FAST_LINKER = $(eval FAST_LINKER := $$(if $$(shell command -v ld.gold),-fuse-ld=gold))$(FAST_LINKER)
$(TESTS): $(OUT)/libunit.a $(OUT)/libfront.a $(LIBREPLICATOR) $(LIBKV) $(LIBCOMMON) $(OUT)/liblinearizability.a
	$(call link,$(FAST_LINKER) $(CMOCKA_LIBS) $(JSON_LIBS) $(SERVICE_LIBS))

# Running the tests ------------------------------------------------------------------------------------

# What a change usually breaks, and what is left: tests/README.md. The first step stops everything when it fails.
CHECK := 'compile=all tests' 'rules for layers, journal, style and pages=check-layering check-journal check-style check-format check-docs' 'unit tests=unit' \
	'simulator: plans that once failed, the same 100 seeds=sim-replays sim-seeds' 'end-to-end tests=e2e-quick'
CHECK_MORE := 'compile with sanitizers=sanitized' 'unit tests with sanitizers=unit-sanitized' 'simulator: more seeds, its own tests=sim-more sim-tests' \
	'slow end-to-end tests=e2e-slow' 'short soak test=soak-short' 'linters=lint'

check: deps
	+@tests/steps $(CHECK)
check-all: deps
	+@tests/steps $(CHECK) $(CHECK_MORE)

# Built but not run.
tests: $(TESTS)

# One of the tests runs raft-bridge. Those that take longest begin first.
LONG_TESTS := $(addprefix $(OUT)/tests/test_,bridge_budget linearizability storage_snapshot_crash raft_random storage_crash)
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

# Checks of the source ---------------------------------------------------------------------------------

check-layering: programs
	@tests/check-layering && tests/check-replicator $(OUT) && tests/check-symbols $(OUT)
check-journal check-style check-docs check-format:
	@tests/$@
format:
	@tests/check-format --fix

# The linters check only the files that older-files.txt does not list. Some of these include generated files.
lint: $(GENERATED)
	@tests/lint $(ALL_CPPFLAGS)
tidy: $(GENERATED)
	clang-tidy --quiet $(SOURCES) -- -std=gnu11 $(ALL_CPPFLAGS)

# Fuzzers, mutants and coverage ------------------------------------------------------------------------

# Fuzzing needs clang: make fuzz FUZZ_SECONDS=60
FUZZ_SECONDS ?= 20
FUZZERS := $(patsubst tests/fuzz/%.c,$(BUILD)/fuzz/%,$(FUZZ))
FUZZED  := $(filter-out kv/dashboard/% kv/client/links/%,$(KV)) $(call sources,common/config common/keys bridge/resp) \
           daemon/replicator/wire.c tests/unit/bridge/resp/resp_world.c
.PHONY: fuzz
fuzz: $(FUZZERS)
	@for f in $(FUZZERS); do mkdir -p $$f.corpus && \
		$$f -max_total_time=$(FUZZ_SECONDS) -max_len=65536 -print_final_stats=0 -verbosity=0 $$f.corpus || exit 1; done
$(BUILD)/fuzz/fuzz_http: $(HTTP_PURE)
$(BUILD)/fuzz/%: tests/fuzz/%.c $(FUZZED)
	@mkdir -p $(@D)
	$(call say,FUZZ $@)
	$(Q)clang $(ALL_CPPFLAGS) -std=gnu11 -g -O1 -fsanitize=fuzzer,address,undefined $^ $(INI_LIBS) $(XXH_LIBS) $(JSON_LIBS) $(EVENT_LIBS) -o $@

# The simulator against deliberate bugs (tests/sim/mutants/README.md), and how much of the code it reaches (tests/sim/README.md).
# make mutants [MUTANT='name …'] [MUTANT_OPTIONS='--jobs 2 --max-seconds 60']
.PHONY: mutants mutants-check coverage
mutants mutants-check: export MUTANT_COMPILE = $(CC) $(ALL_CPPFLAGS) $(ALL_CFLAGS)
mutants: export MUTANT_LINK = $(CC) $(ALL_LDFLAGS) $(FAST_LINKER)
mutants: export MUTANT_LIBS = $(SIM_PARTS) $(BASE_LIBS)
mutants: $(OUT)/raft-sim
	python3 tests/sim/mutants/run.py --build $(OUT)/mutants --original $< $(MUTANT_OPTIONS) $(MUTANT)
mutants-check:
	@python3 tests/sim/mutants/run.py --build $(OUT)/mutants --check --jobs 2
# Objects of their own, without optimisation: a line of the report is a line of the source.
coverage:
	+$(MAKE) BUILD=$(BUILD)/coverage CC=gcc LTO= CFLAGS='-O0 --coverage' LDFLAGS=--coverage $(BUILD)/coverage/raft-sim
	python3 tests/sim/coverage.py --build $(BUILD)/coverage $(COVERAGE_OPTIONS)
