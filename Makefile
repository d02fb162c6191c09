# diegod: one word a job. Each target sets up what it needs (.venv, missing programs) and, when all
# is there, needs no network. GNU make 3.81 is enough.
#
#   PYTHON=python3.12   the interpreter that .venv is made with (3.11 or newer)
#   LIBRARIES=newest    .venv gets the libraries that pip gives to users today, not those of the lock
#   LIBRARIES=lowest    .venv gets the lowest version of each library that pyproject.toml allows
#   PROGRAMS=oldest     `make test-programs` uses the oldest supported programs instead of the newest
#   DIEGOD_NO_APT=1     never install a Debian package
#   ARGS='-k lease'     more arguments for the program behind the target
#   SEEDS=1..500        the seeds that `make sim` runs; without it: new ones
#   MINUTES=60 SEED=7   how long `make chaos` goes on, and what it does; without: 5, and a new one
#   REQUESTS=50000      how many requests `make steady` has answered at least
#   EXAMPLES=1000       how many damaged files `make fuzz` tries of each kind
#   HOURS=24            how long `make soak` goes on
#   CUTS=200            how many machines lose their power in `make powercuts`
#   SIM=bbs             one of the two simulations: bbs or ring; without it: both
#   PART=2/4            the second of four parts of the tests that take long; without: all
#   ENGINE=/folder      has the dockerd and containerd that are used instead of Debian's
#   WORKERS=4           how many tests `make test` runs at a time
#   MUTANTS='lease …'   the mutants that `make mutants` tries, by the beginnings of their names

# The system's own, where it will do: the Debian package runs on it, and few builds are as fast.
ifndef PYTHON
PYTHON := $(shell /usr/bin/python3 -c 'import ensurepip, tomllib' 2>/dev/null && echo /usr/bin/)python3
endif
ARGS ?=
SEEDS ?=
MINUTES ?= 5
HOURS ?= 24
CUTS ?= 200
SEED ?=
SIM ?=
EXAMPLES ?= 20000
REQUESTS ?= 50000
MUTANTS ?=
WORKERS ?= 4
PART ?=
ENGINE ?=
PROGRAMS ?= newest

RUN := .venv/bin/python -m

# Most of what is run here is a short process: without bytecode each compiles the product anew.
unexport PYTHONDONTWRITEBYTECODE

export PYTHON
export DIEGOD_TEST_PART := $(PART)
export PATH := $(ENGINE:%=%:)$(CURDIR)/.cache/bin:$(PATH):/usr/local/sbin:/usr/sbin:/sbin

.PHONY: help demo test test-long test-docker test-programs test-windows test-packages test-vm lint types sim fuzz mutants chaos storm powercuts soak steady bench bench-bbs docs reference packages clean environment machine

help:
	@echo "make demo    a cluster, real containers, and everything that can fail failing, in front of you"
	@echo "make test    the tests, in minutes; says what was skipped and why"
	@echo "make test-long  the others: simulations, faults in real clusters, the pages of the manual"
	@echo "make test-docker  the docker backend against a Docker Engine of its own, all of it"
	@echo "make test-programs  the tests of outside programs, with their newest versions (PROGRAMS=oldest)"
	@echo "make test-windows  a cell with Windows containers, on a real Windows Python under Wine"
	@echo "make test-packages  the Debian package, built and installed into a copy of this machine"
	@echo "make test-vm  a reboot, a power cut and cgroup v2, in an emulated Debian; half an hour"
	@echo "make lint    ruff, the import contracts, generated code against the .proto files"
	@echo "make types   mypy, strict"
	@echo "make sim     the BBS, and the whole ring, on a virtual clock, under faults (SEEDS=a..b, SIM=bbs)"
	@echo "make fuzz    damaged files for each reader, and odd words for each command (EXAMPLES=N)"
	@echo "make mutants each measure and guard taken away, one at a time: who notices?"
	@echo "make chaos   three real members under faults and load, judged (MINUTES=5 SEED=N)"
	@echo "make storm   a whole cluster of real processes under faults, 2,000 tasks, starts counted"
	@echo "make powercuts  three machines under load, each without power now and then (CUTS=200)"
	@echo "make soak    a day of mixed use, gently: does memory, a file or the store grow? (HOURS=24)"
	@echo "make steady  one address from outside, 50,000 requests while everything behind it moves (REQUESTS=N)"
	@echo "make bench   the numbers"
	@echo "make bench-bbs  the BBS beside etcd, in one run (ARGS='bulk lone --rows 5000', ARGS='-o json')"
	@echo "make docs    links, paths, code blocks and reference tables of the documentation"
	@echo "make reference  the tables of docs/, made anew from protos, settings, limits and commands"
	@echo "make packages  a .deb in dist/, for the Debian release that it is made on"
	@echo "make clean   removes what the targets made, but for .venv"

environment:
	@sh tools/setup.sh

machine: environment
	@sh tools/binaries.sh

demo: machine
	@$(RUN) tests.demo $(ARGS)

# What `make test` leaves to `make test-docker`.
WITH_ENGINE = test_backend test_conformance test_dev test_restart

# More workers than cores, since clusters mostly wait; tests/scheduling.py says who runs what.
# More seeds: `make sim`, `make chaos` and `make storm`.
# With ARGS it runs what they name; without, all but what takes long.
test: machine
	@$(call tests,$(if $(ARGS),,-m 'not long' $(WITH_ENGINE:%=--ignore=plugins/docker/tests/%.py)))

test-long: machine
	@sh tools/chromium.sh
	@$(call tests,-m long --ignore=plugins/docker/tests)

test-docker: machine
	@$(call tests,-p tests.conftest plugins/docker/tests)

# The tests that run outside programs. With ARGS it runs what they name.
USING_PROGRAMS = plugins/runc/tests plugins/docker/tests tests/unit/haproxy tests/unit/router \
	tests/unit/cellruntime/services tests/unit/cellruntime/images tests/unit/wireguard \
	tests/repo/test_programs.py tests/backups \
	$(patsubst %,tests/cluster/test_%.py,actions compose database images imported_images \
		image_configs inside join mesh routes services service_machines volumes volume_backups)

test-programs: machine
	@$(RUN) tools.programs $(PROGRAMS)
	@bin="$(CURDIR)/.cache/programs/$(PROGRAMS)/bin"; \
		export PATH="$$bin:$$PATH" CONTAINERS_HELPER_BINARY_DIR="$$bin"; \
		$(call tests,$(if $(ARGS),,$(USING_PROGRAMS)),sh tools/own_network.sh)

# One process: all of it uses the same Windows.
test-windows: machine
	@sh tools/windows.sh
	@$(call tests,-n 0 tests/windows)

test-windows: export DIEGOD_TEST_WINDOWS = 1

test-packages: machine
	@$(call tests,-n 0 tests/packages)

test-packages: export DIEGOD_TEST_PACKAGES = 1

# One machine for all of it, which is slow: no test has a time limit of its own.
test-vm: machine
	@sh tools/vm.sh
	@$(RUN) tools.packages
	@$(call tests,-n 0 --timeout=0 tests/vm)

test-vm: export DIEGOD_TEST_VM = 1

# Its folders are its own: pytest clears those of earlier runs, and another run may be using them.
tests = folder=$$(mktemp -d /tmp/diegod-test.XXXXXX) && \
	$(2) $(RUN) pytest -n $(WORKERS) --basetemp $$folder/t $(1) $(ARGS); \
	status=$$?; rm -rf $$folder; exit $$status

lint: environment
	.venv/bin/ruff check .
	.venv/bin/ruff format --check .
	.venv/bin/lint-imports
	sh tools/generate.sh --check

types: environment
	$(RUN) mypy --strict diegod $(wildcard plugins/*/diegod_*) tools

sim: environment
	@$(RUN) tests.sim $(SIM) $(SEEDS) $(ARGS)

fuzz: environment
	@EXAMPLES=$(EXAMPLES) $(RUN) pytest -q -n 0 tests/fuzz --timeout=0 --hypothesis-profile=fuzz $(ARGS)

storm: machine
	@$(RUN) tests.storm $(if $(SEED),--seed $(SEED)) $(ARGS)

powercuts: machine
	@$(RUN) tests.powercuts --cuts $(CUTS) $(if $(SEED),--seed $(SEED)) $(ARGS)

soak: machine
	@$(RUN) tests.soak --hours $(HOURS) $(ARGS)

steady: machine
	@$(RUN) tests.steady --requests $(REQUESTS) $(ARGS)

chaos: machine
	@$(RUN) tests.chaos --minutes $(MINUTES) $(if $(SEED),--seed $(SEED)) $(ARGS)

mutants: machine
	@$(RUN) tests.mutants $(MUTANTS) $(ARGS)

bench: machine
	@$(RUN) tests.bench $(ARGS)

bench-bbs: machine
	@$(RUN) tests.bench.bbs $(ARGS)

docs: machine
	$(RUN) pytest tests/repo/test_docs.py tests/repo/test_reference.py $(ARGS)

reference: environment
	@$(RUN) tools.reference $(ARGS)

packages: environment
	@$(RUN) tools.packages $(ARGS)

clean:
	rm -rf .cache .pytest_cache .mypy_cache .ruff_cache .hypothesis .import_linter_cache
	rm -rf build dist demo.json plugins/*/build plugins/*/dist
	find diegod plugins tests tools -name __pycache__ -type d -prune -exec rm -rf {} +
