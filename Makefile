# Each target installs what it needs (.venv, missing programs), and needs no network after that.
# GNU make 3.81 is enough. `make help` lists the targets. Variables:
#
#   PYTHON=python3.12   the interpreter for .venv (3.11 or newer)
#   LIBRARIES=newest    install the newest allowed libraries instead of the locked ones
#   LIBRARIES=lowest    install the lowest allowed libraries instead of the locked ones
#   PROGRAMS=oldest     `make test-programs` uses the oldest supported programs instead of the newest
#   DIEGOD_NO_APT=1     never install a Debian package
#   ARGS='-k lease'     extra arguments for the target's program
#   SEEDS=1..500        the seeds that `make sim` runs (default: random ones)
#   SIM=bbs             run only one simulation: bbs, hosts, ring (the whole cluster), large, volumes or volume-stories
#   MINUTES=60 SEED=7   the duration and the seed of `make chaos` (default: 5, a random seed)
#   REQUESTS=50000      the minimum number of requests in `make steady`
#   EXAMPLES=1000       the number of damaged files per format in `make fuzz`
#   HOURS=24            the duration of `make soak`
#   CUTS=200            the number of power cuts in `make powercuts`
#   FAULTS=50           the number of faults in `make failovers`
#   PART=2/6            run only the second sixth of the long tests
#   ENGINE=/directory   use dockerd and containerd from this directory instead of Debian's
#   WORKERS=4           the number of tests that `make test` runs in parallel
#   MUTANTS='lease …'   name prefixes of the mutants that `make mutants` runs

# Prefer the system's Python: the Debian package runs on it, and few builds are as fast.
ifndef PYTHON
PYTHON := $(shell /usr/bin/python3 -c 'import ensurepip, tomllib' 2>/dev/null && echo /usr/bin/)python3
endif
ARGS ?=
SEEDS ?=
MINUTES ?= 5
HOURS ?= 24
CUTS ?= 200
FAULTS ?= 50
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

# Tests start many short processes. Without bytecode files, each would compile the product again.
unexport PYTHONDONTWRITEBYTECODE

export PYTHON
export DIEGOD_TEST_PART := $(PART)
export PATH := $(ENGINE:%=%:)$(CURDIR)/.cache/bin:$(PATH):/usr/local/sbin:/usr/sbin:/sbin

.PHONY: help setup shellcheck demo test test-long test-crun test-docker test-programs test-apps test-compose test-ingress test-push test-windows test-packages test-vm lint types sim fuzz mutants chaos storm powercuts failovers soak steady bench bench-bbs docs reference packages clean environment machine

define HELP
Get started
  make setup          create .venv and install the programs that diegod runs
  make demo           run real containers, kill parts of the cluster, and watch it recover

Daily work
  make test           run the tests, except the long ones (ARGS='tests/unit/models')
  make lint           run ruff, shellcheck, the import contracts and the generated code check
  make types          run mypy in strict mode
  make reference      regenerate the tables in docs/ from the code
  make docs           check the links, paths, tables and console examples in the docs
  make clean          remove generated files, except .venv

Before a release
  make test-long      run the simulations, fault tests and console examples
  make test-crun      run the conformance suite of the runc backend with crun as its runtime
  make test-docker    test the docker backend against a private Docker Engine
  make test-programs  test with the newest external programs (PROGRAMS=oldest)
  make test-apps      run the examples of etcd, Redis and PostgreSQL, and lose a machine
  make test-compose   run Compose projects under Docker and under diegod, and compare them
  make test-ingress   run Django, Express and a gRPC server behind a router (needs npm)
  make test-push      build and push real Python, Node.js and static apps (needs npm, micromamba)
  make test-windows   test a Windows cell on a Windows Python under Wine
  make test-packages  build the Debian package, and follow the manual on machines with systemd
  make test-vm        test a reboot, a power cut and cgroup v2 in an emulated Debian (1 h)
  make packages       build a .deb in dist/ for this machine's Debian release

Stress tests
  make sim            simulate faults on a virtual clock (SEEDS=1..50 SIM=bbs)
  make fuzz           feed damaged files to the parsers and odd arguments to the commands
  make mutants        disable safety checks one at a time, and verify that a test fails
  make chaos          inject faults into three real BBS members under load (MINUTES=5)
  make storm          inject faults into a whole cluster, and count the starts of 2,000 tasks
  make powercuts      cut the power of three machines under load (CUTS=200)
  make failovers      inject faults under PostgreSQL and SQLite on replicated volumes (FAULTS=50)
  make steady         send requests to a service while its instances move (REQUESTS=50000)
  make soak           look for memory, file and store growth in a day of mixed use (HOURS=24)

Benchmarks
  make bench          run the benchmarks (ARGS=machine runs one)
  make bench-bbs      compare the BBS with etcd in one run (ARGS='bulk lone --rows 5000')
endef

help: export HELP := $(HELP)
help:
	@echo "$$HELP"

environment:
	@sh tools/setup.sh

setup: environment
	@sh tools/binaries.sh cell

# Everything that the tests need.
machine: environment
	@sh tools/binaries.sh tests

shellcheck:
	@command -v shellcheck >/dev/null 2>&1 || sh tools/apt.sh shellcheck

demo: environment
	@sh tools/binaries.sh demo
	@$(RUN) demo $(ARGS)

# Test files that only `make test-docker` runs.
WITH_ENGINE = test_backend test_cluster_network test_conformance test_dev test_reachability test_restart

# More workers than cores, since clusters mostly wait; tests/scheduling.py distributes the tests.
# More seeds: `make sim`, `make chaos` and `make storm`.
# ARGS selects the tests. The default is all except the long ones.
test: machine
	@$(call tests,$(if $(ARGS),,-m 'not long' $(WITH_ENGINE:%=--ignore=plugins/docker/tests/%.py)))

test-long: machine
	@sh tools/chromium.sh
	@$(call tests,-m long --ignore=plugins/docker/tests)

WITH_CRUN = conformance crun options recovery userns

test-crun: machine
	@$(call tests,$(if $(ARGS),,$(WITH_CRUN:%=plugins/runc/tests/test_%.py)))

test-crun: export DIEGOD_TEST_CRUN = 1

test-docker: machine
	@$(call tests,-p tests.conftest plugins/docker/tests)

# The tests that run external programs. ARGS selects other tests.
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

# The tests download Debian packages into .cache/packages, and build their images from them.
test-apps: machine
	@$(call tests,-n 0 tests/apps)

test-apps: export DIEGOD_TEST_APPS = 1

test-compose: machine
	@$(call tests,-n 0 $(if $(ARGS),,tests/compose))

test-compose: export DIEGOD_TEST_COMPOSE = 1

test-ingress: machine
	@$(call tests,-n 0 $(if $(ARGS),,tests/ingress))

test-ingress: export DIEGOD_TEST_INGRESS = 1

# The first run builds the base images and fills the package index, in .cache/push.
test-push: machine
	@$(call tests,-n 0 --timeout=1800 $(if $(ARGS),,tests/push))

test-push: export DIEGOD_TEST_PUSH = 1

# One process, because all tests share one Wine prefix.
test-windows: machine
	@sh tools/windows.sh
	@$(call tests,-n 0 tests/windows)

test-windows: export DIEGOD_TEST_WINDOWS = 1
test-windows: export DIEGOD_TEST_PUSH = 1

test-packages: machine
	@sh tools/machines.sh
	@$(call tests,-n 0 --timeout=1200 $(if $(ARGS),,tests/packages))

test-packages: export DIEGOD_TEST_PACKAGES = 1

# All tests share one slow emulated machine, so they have no timeouts.
test-vm: machine
	@sh tools/vm.sh
	@$(RUN) tools.packages
	@$(call tests,-n 0 --timeout=0 tests/vm)

test-vm: export DIEGOD_TEST_VM = 1

# Each run gets its own directory: pytest clears the default one, which another run may be using.
tests = folder=$$(mktemp -d /tmp/diegod-test.XXXXXX) && \
	$(2) $(RUN) pytest -n $(WORKERS) --basetemp $$folder/t $(1) $(ARGS); \
	status=$$?; rm -rf $$folder; exit $$status

lint: environment shellcheck
	sh tools/shellcheck.sh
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
	@$(RUN) tests.stress.storm $(if $(SEED),--seed $(SEED)) $(ARGS)

powercuts: machine
	@$(RUN) tests.stress.powercuts --cuts $(CUTS) $(if $(SEED),--seed $(SEED)) $(ARGS)

failovers: machine
	@$(RUN) tests.stress.failover --faults $(FAULTS) $(if $(SEED),--seed $(SEED)) $(ARGS)

soak: machine
	@$(RUN) tests.stress.soak --hours $(HOURS) $(ARGS)

steady: machine
	@$(RUN) tests.stress.steady --requests $(REQUESTS) $(ARGS)

chaos: machine
	@$(RUN) tests.stress.chaos --minutes $(MINUTES) $(if $(SEED),--seed $(SEED)) $(ARGS)

mutants: machine
	@$(RUN) tests.mutants $(MUTANTS) $(ARGS)

bench: machine
	@$(RUN) benchmarks $(ARGS)

bench-bbs: machine
	@$(RUN) benchmarks.bbs $(ARGS)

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
