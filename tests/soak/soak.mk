# Part of the Makefile: the soak test. README.md in this folder describes it.

.PHONY: soak soak-short

all: $(OUT)/libslow-disk.so
$(OUT)/libslow-disk.so: tests/soak/slow_disk.c Makefile
	@mkdir -p $(@D)
	$(call say,LINK $@)
	$(Q)$(CC) -D_GNU_SOURCE -std=gnu23 -O2 $(WARN) -fPIC -shared $< -ldl -o $@

SOAK_PARTS := programs $(addprefix $(OUT)/,raft-delay raft-linearizability libslow-disk.so)
MINUTES    ?= 10

soak:
	@packaging/install-deps soak
	+@tests/tools/steps 'compile=$(SOAK_PARTS)'
	python3 tests/soak/soak.py --bin $(OUT) --minutes '$(MINUTES)' $(if $(SEED),--seed '$(SEED)') $(if $(FAULTS),--faults '$(FAULTS)') $(SOAK_OPTIONS)

soak-short: $(SOAK_PARTS)
	@python3 tests/soak/soak.py --bin $(OUT) --short --seed 1
