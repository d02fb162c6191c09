# Each target installs what it needs (.venv, missing programs). GNU make 3.81 is enough.
# `make help` lists the targets and their variables.

# Prefer the system's Python: the Debian package runs on it, and few builds are as fast.
ifndef PYTHON
PYTHON := $(shell /usr/bin/python3 -c 'import ensurepip, tomllib' 2>/dev/null && echo /usr/bin/)python3
endif

# The guard removes what a command leaves behind, also after Ctrl-C or SIGTERM.
GUARD := exec .venv/bin/python -m tools.guard
RUN := $(GUARD) .venv/bin/python -m
# This one includes the guard.
TEST := exec .venv/bin/python -m tools.testing

# Tests start many short processes. Without bytecode files, each would compile the product again.
unexport PYTHONDONTWRITEBYTECODE

export PYTHON
export PATH := $(ENGINE:%=%:)$(CURDIR)/.cache/bin:$(PATH):/usr/local/sbin:/usr/sbin:/sbin

.PHONY: help environment libraries setup machine demo test test-all lint types reference docs sim stress bench packages clean

define HELP
Get started
  make setup        create .venv, and install the programs that diegod runs
  make demo         run real containers, kill parts of the cluster, and watch it recover

Daily work
  make test         run the unit tests and one cluster, or others: SUITE=compose, ARGS='tests/unit/models -k lease'
  make lint         run ruff, ESLint, shellcheck, the import contracts and the generated code check
  make types        run mypy in strict mode
  make reference    regenerate the tables in docs/ from the code
  make docs         build the manual as a site with search, in build/manual
  make clean        remove generated files, except .venv

Before a release
  make test-all     run every suite except vm; it takes hours, and resumes after an interruption
  make sim          simulate faults on a virtual clock (SEEDS=1..50 SIM=bbs)
  make stress       run a stress test (KIND=chaos ARGS='--minutes 60'); without KIND, list them
  make bench        run the benchmarks (ARGS=machine runs one; ARGS=--list lists them)
  make packages     build a .deb in dist/ for this machine's Debian release

Only install
  make environment  create .venv
  make machine      also install the programs that diegod and the tests run

Variables
  SUITE=help        list the test suites
  WORKERS=2         the number of tests that run in parallel; 0 runs them in one process
  SIM=bbs           one simulation: bbs, hosts, ring (the whole cluster), large, databases, volumes, volume-stories
  PYTHON=python3.12 the interpreter for .venv (3.11 or newer)
  LIBRARIES=newest  install the newest (or lowest) allowed libraries instead of the locked ones
  PROGRAMS=oldest   SUITE=programs uses the oldest supported programs instead of the newest
  ENGINE=/directory prefer this directory's programs, such as dockerd or haproxy
  DIEGOD_NO_APT=1   never install a Debian package
endef

help: export HELP := $(HELP)
help:
	@echo "$$HELP"

environment:
	@exec sh tools/setup.sh

libraries:
	@exec sh tools/setup.sh --no-tools

setup: environment
	@$(GUARD) sh tools/binaries.sh cell

machine: environment
	@$(GUARD) sh tools/binaries.sh tests

demo: libraries
	@$(GUARD) sh tools/binaries.sh demo
	@$(RUN) demo $(ARGS)

test: $(if $(SUITE)$(ARGS),environment,libraries)
	@$(TEST) $(SUITE:%=--suite=%) $(WORKERS:%=--workers=%) $(ARGS)

test-all: environment
	@$(TEST).all $(SUITE) $(ARGS)

lint: environment
	@$(GUARD) sh tools/lint.sh

types: environment
	@$(RUN) mypy --strict diegod $(wildcard plugins/*/diegod_*) tools

reference: environment
	@$(RUN) tools.reference $(ARGS)

docs: environment
	@$(RUN) tools.manual

sim: environment
	@$(RUN) tests.sim $(SIM) $(SEEDS) $(ARGS)

stress: machine
	@$(RUN) tests.stress $(KIND) $(ARGS)

bench: machine
	@$(RUN) benchmarks $(ARGS)

packages: environment
	@$(RUN) tools.packages $(ARGS)

clean:
	rm -rf .cache .pytest_cache .mypy_cache .ruff_cache .hypothesis .import_linter_cache
	rm -rf build dist demo.json plugins/*/build plugins/*/dist
	find . -name .venv -prune -o -name __pycache__ -type d -prune -exec rm -rf {} +
