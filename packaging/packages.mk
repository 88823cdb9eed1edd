# This part of the Makefile installs the files and builds the packages. `make install DESTDIR=… PREFIX=…` installs what the packages
# contain, and the packages themselves call it. Nothing here starts, enables or creates anything on the host.

# $(call make_absolute,VARIABLE …) resolves a relative path, and a tilde, which only some shells expand in `make PREFIX=~/.local`.
expand_tilde  = $(if $(filter ~%,$(firstword $(1))),$(shell echo $(1)),$(1))
make_absolute = $(foreach v,$(1),$(eval override $(v) := $$(abspath $$(call expand_tilde,$$($(v))))) \
                $(if $(word 2,$($(v))),$(error $(v) cannot contain a space; choose another directory)))

PREFIX      ?= /usr/local
$(call make_absolute,PREFIX)
# Only these prefixes use /etc. Any other prefix receives all files, so that the installation needs no root.
IS_SYSTEM_PREFIX := $(filter / /usr /usr/local,$(or $(PREFIX),/))
BINDIR      ?= $(PREFIX)/bin
SBINDIR     ?= $(PREFIX)/sbin
LIBDIR      ?= $(PREFIX)/lib
INCLUDEDIR  ?= $(PREFIX)/include
SHAREDIR    ?= $(PREFIX)/share
DOCDIR      ?= $(SHAREDIR)/doc
MANDIR      ?= $(SHAREDIR)/man
SYSCONFDIR  ?= $(if $(IS_SYSTEM_PREFIX),,$(PREFIX))/etc
UNITDIR     ?= $(PREFIX)/lib/systemd/system
SYSUSERSDIR ?= $(PREFIX)/lib/sysusers.d
TMPFILESDIR ?= $(PREFIX)/lib/tmpfiles.d
PRESETDIR   ?= $(PREFIX)/lib/systemd/system-preset
NETWORKDIR  ?= $(PREFIX)/lib/systemd/network
NMCONFDIR   ?= $(PREFIX)/lib/NetworkManager/conf.d
CATALOGDIR  ?= $(PREFIX)/lib/systemd/catalog
BASHCOMPDIR ?= $(SHAREDIR)/bash-completion/completions
ZSHCOMPDIR  ?= $(SHAREDIR)/zsh/site-functions
$(call make_absolute,BINDIR SBINDIR LIBDIR INCLUDEDIR SHAREDIR DOCDIR MANDIR SYSCONFDIR UNITDIR SYSUSERSDIR TMPFILESDIR PRESETDIR NETWORKDIR \
                     NMCONFDIR CATALOGDIR BASHCOMPDIR ZSHCOMPDIR)

# raftctl manages the host's units only if they are those of this installation, which requires that systemd reads UNITDIR.
SYSTEMD_UNIT_FOLDERS := $(addsuffix /systemd/system,/etc /run /lib /usr/lib /usr/local/lib)

# The programs get their default paths from this file. It is rewritten only if a path has changed, which rebuilds only the objects that use it.
PATHS_FILE := $(OUT)/generated/install_paths.inc
define PATHS_TEXT
#define INSTALL_CONFIG_FOLDER "$(SYSCONFDIR)/raft/"
#define INSTALL_CONFIG_PATH INSTALL_CONFIG_FOLDER "raft.conf"
#define INSTALL_SBIN_FOLDER "$(SBINDIR)/"
#define INSTALL_OWNS_UNITS $(if $(filter $(SYSTEMD_UNIT_FOLDERS),$(UNITDIR)),true,false)
endef
lint tidy compile_commands.json: $(PATHS_FILE)
$(call obj,$(shell grep -l $(notdir $(PATHS_FILE)) $(RAFTD) $(RAFTCTL) $(BRIDGE) $(GATEWAY) $(AGENT))): $(PATHS_FILE)
ifneq ($(strip $(file <$(PATHS_FILE))),$(strip $(PATHS_TEXT)))
.PHONY: $(PATHS_FILE)
endif
$(PATHS_FILE): export TEXT = $(PATHS_TEXT)
$(PATHS_FILE):
	@mkdir -p $(@D)
	$(Q)printf '%s\n' "$$TEXT" >$@

# The shell expands DESTDIR, because make would split a path with a space into words.
ifneq ($(filter ~/%,$(firstword $(DESTDIR))),)
override DESTDIR := $(call expand_tilde,$(DESTDIR))
endif
export DESTDIR
DEST := "$$DESTDIR"

INSTALL_DATA    := install -D -m 0644
INSTALL_PROGRAM := install -D -m 0755

# $(call install_all,FILES,DIRECTORY) installs the files under their own names.
install_all = $(foreach f,$(1),$(INSTALL_DATA) $(f) $(DEST)$(2)/$(notdir $(f)) &&) :
# $(call install_as,FILES,DIRECTORY,SUFFIX) replaces their suffix, because systemd requires SUFFIX in these directories.
install_as = $(foreach f,$(1),$(INSTALL_DATA) $(f) $(DEST)$(2)/$(basename $(notdir $(f)))$(3) &&) :
# The units and scripts name /usr/sbin, /usr/bin and /etc/raft. This command replaces them by the installation's paths.
ADJUST_PATHS = sed -i -e 's|/usr/sbin/raft|$(SBINDIR)/raft|g' -e 's|/usr/bin/raft|$(BINDIR)/raft|g' -e 's|/etc/raft/|$(SYSCONFDIR)/raft/|g'

# systemd knows the units, the user and the groups only after these two commands; a package runs them itself.
.PHONY: install install-programs install-units install-config install-man install-completion install-library
install: install-programs install-units install-config install-man install-completion install-library
ifeq ($(DESTDIR),)
ifneq ($(IS_SYSTEM_PREFIX),)
	@echo 'Before the first start: ldconfig && systemd-sysusers && systemd-tmpfiles --create && systemctl daemon-reload && raftctl init --keys'
else
	@echo 'To use the library: export PKG_CONFIG_PATH=$(LIBDIR)/pkgconfig LD_LIBRARY_PATH=$(LIBDIR)'
endif
endif

install-programs: $(PROGRAMS)
	$(INSTALL_PROGRAM) $(OUT)/raftd $(DEST)$(SBINDIR)/raftd
	$(INSTALL_PROGRAM) $(OUT)/raft-bridge $(DEST)$(SBINDIR)/raft-bridge
	$(INSTALL_PROGRAM) $(OUT)/raft-http $(DEST)$(SBINDIR)/raft-http
	$(INSTALL_PROGRAM) $(OUT)/raft-agent $(DEST)$(SBINDIR)/raft-agent
	$(INSTALL_PROGRAM) $(OUT)/raftctl $(DEST)$(BINDIR)/raftctl
	$(INSTALL_PROGRAM) packaging/raft-host-setup $(DEST)$(SBINDIR)/raft-host-setup
	$(ADJUST_PATHS) $(DEST)$(SBINDIR)/raft-host-setup

UNITS := $(wildcard systemd/*.service systemd/*.socket systemd/*.target systemd/*.timer)
install-units:
	$(call install_all,$(UNITS),$(UNITDIR))
	$(ADJUST_PATHS) $(patsubst systemd/%,$(DEST)$(UNITDIR)/%,$(UNITS))
	install -d $(DEST)$(UNITDIR)/multi-user.target.wants $(DEST)$(UNITDIR)/systemd-networkd.service.wants
	ln -sf ../raft-agent-resolver-repair.service $(DEST)$(UNITDIR)/systemd-networkd.service.wants/
	ln -sf ../raft-sync-start.service $(DEST)$(UNITDIR)/multi-user.target.wants/
	$(call install_as,$(wildcard systemd/*.sysusers),$(SYSUSERSDIR),.conf)
	$(call install_as,$(wildcard systemd/*.tmpfiles),$(TMPFILESDIR),.conf)
	$(call install_all,$(wildcard systemd/*.preset),$(PRESETDIR))
	$(call install_all,$(wildcard systemd/*.catalog),$(CATALOGDIR))
	$(ADJUST_PATHS) $(DEST)$(CATALOGDIR)/raft.catalog
	$(call install_all,$(wildcard systemd/*.network),$(NETWORKDIR))
	$(call install_all,$(wildcard packaging/NetworkManager/*.conf),$(NMCONFDIR))

EXAMPLES := student-register follow-configuration web-sessions copy-from-etcd copy-from-redis
# An existing raft.conf is kept. A package installs into an empty DESTDIR, and handles that case itself.
install-config:
	$(INSTALL_DATA) packaging/raft.conf $(DEST)$(DOCDIR)/raft-kv/raft.conf
	$(ADJUST_PATHS) $(DEST)$(DOCDIR)/raft-kv/raft.conf
	$(foreach e,$(EXAMPLES),$(INSTALL_PROGRAM) packaging/examples/$(e)/$(e) $(DEST)$(DOCDIR)/raft-kv/examples/$(e) &&) :
	$(INSTALL_PROGRAM) packaging/examples/locks/once-a-day $(DEST)$(DOCDIR)/raft-kv/examples/once-a-day
	$(call install_all,$(wildcard packaging/examples/locks/*.service packaging/examples/locks/*.timer) $(wildcard packaging/examples/prometheus/* packaging/examples/ansible/*),$(DOCDIR)/raft-kv/examples)
	sed -i '1s|^#!/usr/bin/env python3$$|#!/usr/bin/python3|' $(EXAMPLES:%=$(DEST)$(DOCDIR)/raft-kv/examples/%)
	[ -e $(DEST)$(SYSCONFDIR)/raft/raft.conf ] || $(INSTALL_DATA) $(DEST)$(DOCDIR)/raft-kv/raft.conf $(DEST)$(SYSCONFDIR)/raft/raft.conf

.PHONY: man
man:
	packaging/build-man $(BUILD)/man
install-man: man
	for page in $(BUILD)/man/*; do $(INSTALL_DATA) $$page $(DEST)$(MANDIR)/man$${page##*.}/$${page##*/} || exit; done

install-completion:
	$(INSTALL_DATA) packaging/completion/raftctl.bash $(DEST)$(BASHCOMPDIR)/raftctl
	$(INSTALL_DATA) packaging/completion/raftctl.zsh $(DEST)$(ZSHCOMPDIR)/_raftctl

below_prefix = $(patsubst $(PREFIX)/%,$${prefix}/%,$(1))
# entry.h is installed one folder above replicator.h, where programs have always found it.
install-library: $(OUT)/$(SONAME)
	$(INSTALL_PROGRAM) $(OUT)/$(SONAME) $(DEST)$(LIBDIR)/$(SONAME)
	ln -sf $(SONAME) $(DEST)$(LIBDIR)/libreplicator.so
	$(INSTALL_DATA) packaging/libreplicator.pc.in $(DEST)$(LIBDIR)/pkgconfig/libreplicator.pc
	sed -i -e 's|@PREFIX@|$(PREFIX)|' -e 's|@LIBDIR@|$(call below_prefix,$(LIBDIR))|' -e 's|@INCLUDEDIR@|$(call below_prefix,$(INCLUDEDIR))|' \
		-e 's|@VERSION@|$(VERSION)|' $(DEST)$(LIBDIR)/pkgconfig/libreplicator.pc
	$(INSTALL_DATA) daemon/replicator/replicator.h $(DEST)$(INCLUDEDIR)/raft-kv/replicator/replicator.h
	$(INSTALL_DATA) common/base/entry.h $(DEST)$(INCLUDEDIR)/raft-kv/entry.h
	sed -i 's|"../../common/base/entry.h"|"../entry.h"|' $(DEST)$(INCLUDEDIR)/raft-kv/replicator/replicator.h
	$(call install_all,$(addprefix packaging/examples/counter/,counter.c counter.conf),$(DOCDIR)/libreplicator-dev/examples)
	$(INSTALL_DATA) packaging/examples/bank/bank.c $(DEST)$(DOCDIR)/libreplicator-dev/examples/bank.c
	$(INSTALL_DATA) packaging/examples/bank/bank.py $(DEST)$(DOCDIR)/libreplicator-dev/examples/bank.py

# Packages are built from a copy of the working tree, including uncommitted changes. PACKAGE_VERSION=0.1.1 sets another version, to test an
# upgrade.
PACKAGE_VERSION ?= $(VERSION)
.PHONY: deb rpm release image
deb:
	@packaging/install-deps deb
	packaging/build-deb --out $(BUILD)/deb --version $(PACKAGE_VERSION)
rpm:
	@packaging/install-deps rpm
	packaging/build-rpm --out $(BUILD)/rpm --version $(PACKAGE_VERSION)
# SIGNING_KEY names a secret key of gpg. The shell expands it, because a key's name can contain any character.
release:
	@packaging/install-deps release
	rm -rf $(BUILD)/release
	packaging/build-release $(BUILD)/release "$$SIGNING_KEY"
image:
	@packaging/install-deps image
	+@tests/tools/steps 'compile=programs'
	packaging/image/build-image $(OUT) $(BUILD)/raft-kv-image.tar
