# raft-kv: this file builds the programs and the library, and includes the rules for tests, benchmarks and packages.
# `make help` lists the targets.
#
# Objects and programs go to $(BUILD) only. CC, CFLAGS, CPPFLAGS, LDFLAGS are appended to, never overridden.

CC       ?= gcc
BUILD    ?= build
SAN      ?=
# CI sets this to -Werror. Elsewhere a warning of a newer compiler must not stop the build.
WERROR   ?=
PKGS     := libzmq libevent libsystemd libxxhash libsodium nettle jansson ldns
PKGCONF  ?= pkg-config

# A sanitizer build has its own object directory.
comma    := ,
ifneq ($(SAN),)
OUT      := $(BUILD)/san-$(subst $(comma),-,$(SAN))
# Sanitizers make gcc warn about correct code, so warnings are left to the other builds.
SANFLAGS := -O1 -g1 -w -fsanitize=$(SAN) -fno-sanitize-recover=all -fno-omit-frame-pointer
else
OUT      := $(BUILD)
SANFLAGS :=
endif
VERSION  := 2.0.0
# Raise this number when a change of replicator.h breaks the ABI.
SONAME   := libreplicator.so.0

WARN := -Wall -Wextra -Wconversion -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wswitch-enum -Wvla \
        -Wundef -Wpointer-arith -Wwrite-strings $(WERROR)
ALL_CPPFLAGS = $(CHECK_CC)-I. -I$(OUT)/generated -D_GNU_SOURCE -DRAFT_KV_VERSION='"$(VERSION)"' $(PKG_CFLAGS) $(CPPFLAGS)
# Tests count instructions with valgrind, which on Debian 12 cannot read clang's DWARF 5.
DEBUG_INFO   = -g$(if $(findstring clang,$(CC)), -gdwarf-4)
ALL_CFLAGS   = -std=gnu23 -O2 $(DEBUG_INFO) -fPIC -fvisibility=hidden '-ffile-prefix-map=$(CURDIR)=.' $(WARN) $(SANFLAGS) $(CFLAGS)
# Debug packages and core dumps find their symbols by the build ID, which not every GCC adds by itself.
ALL_LDFLAGS  = -Wl,--build-id $(SANFLAGS) $(if $(LTO),$(LTO_LINK)) $(LDFLAGS)
# With gcc, what is installed is optimised across files when it is linked. The objects also hold ordinary code, which tests link. That is
# much quicker, but not reproducible in another directory. LTO= turns this off.
ifeq ($(origin LTO),undefined)
LTO         := $(if $(SAN)$(filter -flto%,$(CFLAGS)),,$(shell LC_ALL=C $(CC) -v 2>&1 | grep -q '^gcc version' && echo yes))
endif
# Only the tests link the ordinary code, so package builds without tests set FAT_LTO to nothing and compile faster.
FAT_LTO     ?= -ffat-lto-objects
LTO_COMPILE  = $(if $(and $(LTO),$(filter-out tests/%,$<)),-flto $(FAT_LTO))
LTO_LINK     = $(if $(filter $(PROGRAMS) $(OUT)/$(SONAME),$@),-flto=auto '-ffile-prefix-map=$(CURDIR)=.',-fno-lto)

# The compiler's version is checked once, and pkg-config runs at most once for each variable, both only when something is compiled.
CHECK_CC   = $(eval CHECK_CC :=)$(if $(shell printf '\043if __GNUC__ >= 16 || __clang_major__ >= 22\nyes\n\043endif\n' | $(CC) -E -P -),,$(error \
             raft-kv needs GCC 16 or clang 22, and $(CC) is older or missing: set CC, or see docs/guides/installation.md))
PKG_CFLAGS = $(eval PKG_CFLAGS := $$(or $$(shell $(PKGCONF) --cflags $(PKGS) && echo ' '),$$(error \
             packages for building are missing: run packaging/install-deps build)))$(PKG_CFLAGS)
pkg_libs   = $(shell $(PKGCONF) --libs $(1))
XXH_LIBS   = $(eval XXH_LIBS := $$(call pkg_libs,libxxhash))$(XXH_LIBS)
ZMQ_LIBS   = $(eval ZMQ_LIBS := $$(call pkg_libs,libzmq))$(ZMQ_LIBS)
EVENT_LIBS = $(eval EVENT_LIBS := $$(call pkg_libs,libevent_core))$(EVENT_LIBS)
HTTP_LIBS  = $(eval HTTP_LIBS := $$(call pkg_libs,libevent_extra))$(HTTP_LIBS)
SD_LIBS    = $(eval SD_LIBS := $$(call pkg_libs,libsystemd))$(SD_LIBS)
JSON_LIBS  = $(eval JSON_LIBS := $$(call pkg_libs,jansson))$(JSON_LIBS)
LDNS_LIBS  = $(eval LDNS_LIBS := $$(call pkg_libs,ldns))$(LDNS_LIBS)
SODIUM_LIBS = $(eval SODIUM_LIBS := $$(call pkg_libs,libsodium))$(SODIUM_LIBS)
NETTLE_LIBS = $(eval NETTLE_LIBS := $$(call pkg_libs,nettle))$(NETTLE_LIBS)
CMOCKA_LIBS = $(eval CMOCKA_LIBS := $$(call pkg_libs,cmocka))$(CMOCKA_LIBS)
# Debian 12 ships no .pc file for iniparser. Only programs can be linked with its static library.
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

# $(call sources,FOLDER …): the C files in these folders and all folders below them.
sources = $(sort $(shell find $(1) -name '*.c' -not -path '*/node_modules/*'))
obj     = $(patsubst %.c,$(OUT)/obj/%.o,$(1))

COMMON     := $(call sources,common)
KV         := $(call sources,kv)
REPLICATOR := $(call sources,daemon/raft daemon/storage daemon/replicator)
RAFTD      := $(call sources,daemon/raftd)
# Sync and the monitoring port are services of their own, but the binary of raftctl runs them.
RAFTCTL    := $(call sources,daemon/raftctl daemon/monitor bridge/sync)
SHARED     := $(call sources,bridge/link bridge/shared)
GATEWAY    := $(call sources,bridge/http)
AGENT      := $(call sources,bridge/agent)
BRIDGE     := $(call sources,bridge/proxy)

PROGRAMS := $(addprefix $(OUT)/,raftd raft-bridge raft-http raft-agent raftctl)

# `programs` is what gets installed. The included files add the tools for tests and benchmarks to `all`.
.PHONY: all programs
all: programs
programs: $(PROGRAMS) $(OUT)/$(SONAME)

# Each layer is an archive, from which a program or a test takes only the objects that it needs.
LIBCOMMON     := $(OUT)/libcommon.a
LIBKV         := $(OUT)/libkv.a
LIBREPLICATOR := $(OUT)/libreplicator.a
LIBSHARED     := $(OUT)/libbridge-shared.a
$(LIBCOMMON): $(call obj,$(COMMON))
$(LIBKV): $(call obj,$(KV))
$(LIBREPLICATOR): $(call obj,$(REPLICATOR))
$(LIBSHARED): $(call obj,$(SHARED))

# $(call link,LIBRARIES) links the prerequisites with these system libraries.
define link
@mkdir -p $(@D)
$(call say,LINK $@)
$(Q)$(CC) $(ALL_LDFLAGS) $(filter %.o,$^) $(filter %.a,$^) $(1) -o $@
endef
BASE_LIBS    = $(ZMQ_LIBS) $(SODIUM_LIBS) $(INI_LIBS) $(NETTLE_LIBS) $(XXH_LIBS) -lpthread
SERVICE_LIBS = $(HTTP_LIBS) $(EVENT_LIBS) $(SD_LIBS) $(BASE_LIBS)

$(OUT)/raftd: $(call obj,$(RAFTD)) $(LIBREPLICATOR) $(LIBKV) $(LIBCOMMON)
	$(call link,$(SERVICE_LIBS))
$(OUT)/raft-bridge: $(call obj,$(BRIDGE)) $(LIBSHARED) $(LIBKV) $(LIBCOMMON)
	$(call link,$(SERVICE_LIBS))
$(OUT)/raft-http: $(call obj,$(GATEWAY)) $(LIBSHARED) $(LIBKV) $(LIBCOMMON)
	$(call link,$(HTTP_LIBS) $(EVENT_LIBS) $(JSON_LIBS) $(SD_LIBS) $(NETTLE_LIBS) $(XXH_LIBS) -lpthread)
$(OUT)/raft-agent: $(call obj,$(AGENT)) $(LIBSHARED) $(LIBKV) $(LIBCOMMON)
	$(call link,$(HTTP_LIBS) $(EVENT_LIBS) $(JSON_LIBS) $(LDNS_LIBS) $(SD_LIBS) $(INI_LIBS) $(NETTLE_LIBS) $(XXH_LIBS) -lpthread)
# raftctl needs the storage and the codec of configurations, because it reads and creates the data directories of stopped members.
$(OUT)/raftctl: $(call obj,$(RAFTCTL)) $(LIBREPLICATOR) $(LIBKV) $(LIBCOMMON)
	$(call link,$(JSON_LIBS) $(SERVICE_LIBS))

# The library has the same objects as raftd, and exports only what replicator.h declares. It cannot use INI_LIBS, which may be static.
LIBRARY_FLAGS = -shared -Wl,-soname,$(SONAME) -Wl,--version-script=daemon/replicator/libreplicator.map $(if $(SAN),,-Wl$(comma)-z$(comma)defs)
$(OUT)/$(SONAME): $(call obj,$(REPLICATOR)) $(LIBCOMMON) daemon/replicator/libreplicator.map
	$(call link,$(LIBRARY_FLAGS) $(ZMQ_LIBS) -liniparser $(NETTLE_LIBS) $(XXH_LIBS) -lpthread)

$(OUT)/obj/%.o: %.c Makefile
	@mkdir -p $(@D)
	$(call say,CC $<)
	$(Q)$(CC) $(ALL_CPPFLAGS) $(LTO_COMPILE) $(ALL_CFLAGS) -MMD -MP -c $< -o $@

$(OUT)/%.a:
	@rm -f $@
	@$(AR) qcs $@ $^

# Texts that are compiled into the programs as C strings: the sample configuration, the journal's catalogue and the web pages.
# $(call embed,NAME,TEXT FILE,C FILE THAT INCLUDES IT)
define embed
GENERATED += $(OUT)/generated/$(1).inc
$(call obj,$(3)): $(OUT)/generated/$(1).inc
$(OUT)/generated/$(1).inc: $(2)
	@mkdir -p $$(@D)
	$$(Q)sed -e 's/[\\"]/\\&/g' -e 's/^/"/' -e 's/$$$$/\\n"/' $$< >$$@
endef
$(eval $(call embed,raft_conf,packaging/raft.conf,daemon/raftctl/local/conf_file.c))
$(eval $(call embed,raft_catalog,systemd/raft.catalog,kv/dashboard/catalogue.c))
$(foreach f,index.html page.css page.js icon.svg,$(eval $(call embed,page_$(subst .,_,$(f)),kv/dashboard/$(f),kv/dashboard/files.c)))
UI_FILES := $(wildcard $(addprefix bridge/http/ui/page/*.,html css js)) kv/dashboard/page.css kv/dashboard/icon.svg
$(foreach f,$(UI_FILES),$(eval $(call embed,ui_$(subst .,_,$(notdir $(f))),$(f),bridge/http/ui/files.c)))

-include $(shell find $(OUT)/obj -name '*.d' 2>/dev/null)
.SECONDARY:
# No built-in suffix rule is needed. Trying them on every source and dependency file would take most of make's startup time.
.SUFFIXES:

# Targets for developers -------------------------------------------------------------------------------

NODES ?= 5
DIR   ?= $(BUILD)/run

.PHONY: help deps build-deps run demo clean compile_commands.json

help:
	@echo 'Build, run and install:'
	@echo '  make                          Builds everything, optimised and with assertions.'
	@echo '  make run [NODES=5 DIR=…]      Installs missing packages, builds, and starts a local cluster with a bridge, a gateway and an agent.'
	@echo '  make demo                     Installs missing packages, builds, and shows five members at work while their leaders are killed.'
	@echo '  make SAN=address,undefined    Builds with sanitizers (also SAN=thread), into $(BUILD)/san-….'
	@echo '  make deb | rpm                Builds the packages, into $(BUILD)/deb and $(BUILD)/rpm.'
	@echo '  make release SIGNING_KEY=KEY  Builds the source archive, all packages and an apt repository, into $(BUILD)/release.'
	@echo '  make image                    Builds a container image, $(BUILD)/raft-kv-image.tar.'
	@echo '  make man                      Generates the man pages from docs/, into $(BUILD)/man.'
	@echo '  make install [PREFIX=…]       Installs raft-kv, by default into /usr/local and /etc. It also honours DESTDIR, SYSCONFDIR, LIBDIR and UNITDIR.'
	@echo '  make deps | clean             Installs the packages for all tests, or removes $(BUILD).'
	@echo 'Test:'
	@echo '  make check                    Installs missing packages, builds, and runs the quick tests.'
	@echo '  make check-ci                 Installs servers and other tools, and runs the tests that CI runs.'
	@echo '  make check-all                Runs all tests, also the expensive ones, with new seeds for SIM_MINUTES=0.5.'
	@echo '  make e2e-expensive [ONLY=…]   Runs the end-to-end tests that CI leaves out, or those with these names or in these folders.'
	@echo '  make prepare                  Makes the builds and downloads that end-to-end tests need, or only PREREQUISITES=….'
	@echo '  make unit | sim | e2e         Runs one kind of test.'
	@echo '  make sim-release              Runs 10,000 new simulator seeds, as every release must.'
	@echo '  make mutants [MUTANT=…]       Checks that the simulator finds deliberate bugs.'
	@echo '  make coverage                 Shows which code the simulator reaches.'
	@echo '  make soak [MINUTES=10 SEED=…] Runs the real programs on separate hosts under load and random faults. It needs root.'
	@echo '  make check-on RELEASE=trixie  Runs make check on another release of Debian, in a chroot. It needs root.'
	@echo '  make history                  Records client histories under faults for Knossos and Porcupine, in $(BUILD)/history.'
	@echo '  make fuzz [FUZZ_SECONDS=20]   Fuzzes the parsers. It needs clang 22.'
	@echo 'Measure:'
	@echo '  make bench [PEER=etcd,redis]  Measures throughput, latency and CPU time, also of other stores, into $(BUILD)/bench.json.'
	@echo '  make bench HOSTS=1            Uses separate hosts with an RTT of 0.5 ms, and compares with the etcd of Debian 13. It needs root.'
	@echo '  make bench BASE=REVISION      Compares this tree with another revision, also in instructions per operation.'
	@echo '  make bench-NAME               Runs another benchmark, such as bench-latency or bench-failover. tests/bench/README.md lists them.'
	@echo 'Check the sources:'
	@echo '  make lint                     Runs clang-tidy, pyflakes, mypy, shellcheck and ESLint on the files that tests/older-files.txt does not list.'
	@echo '  make tidy | format            Runs only clang-tidy, or formats the C files.'
	@echo '  make check-layering | check-journal | check-style | check-docs | check-format   Runs one static check.'
	@echo '  make compile_commands.json    Writes the compilation database for clangd and other tools.'

deps:
	@packaging/install-deps
build-deps:
	@packaging/install-deps build

# The commands for a fresh machine install what is missing, and then compile on all cores.
run: build-deps
	+@tests/tools/steps 'compile=programs'
	packaging/run-local --bin $(OUT) --nodes $(NODES) --dir '$(DIR)'
demo: build-deps
	+@tests/tools/steps 'compile=programs'
	packaging/demo --bin $(OUT) --dir '$(BUILD)/demo'

clean:
	rm -rf $(BUILD)

compile_commands.json: $(GENERATED)
	@tests/tools/compile-commands $(CC) $(ALL_CPPFLAGS) $(ALL_CFLAGS) -- $(SOURCES) >$@

include tests/tests.mk
include tests/bench/bench.mk
include tests/soak/soak.mk
include packaging/packages.mk
