# The commands of a developer. All of them run in .venv, which is made when it is first needed. Outside .venv, only root
# on Debian gets anything installed: Python's venv package, and the programs that the slow and long tests need.

# The version in .python-version is preferred, because `make fuzz` needs it.
PYTHON ?= $(shell for python in python$$(cat .python-version) python3 python3.15; do \
	$$python -c 'import sys; assert sys.version_info >= (3, 14)' 2>/dev/null && break; done; echo $$python)
SOAK_SECONDS ?= 600
CUTS ?= 200
FAULTS_SECONDS ?= 600
FUZZ_SECONDS ?= 180
# Tests of real processes spend much of their time waiting: five at a time keep two cores busy.
COPIES ?= 5
# The long tests that assert a time need spare processor time. They mostly wait, so four at a time leave enough.
TIMED_COPIES ?= 4
# With CONTINUE=1, a long suite leaves out the tests that have passed on this commit.
CONTINUE ?=
RESULTS ?= build/test-results
SUITE ?= test-long
# For `make flakes`. BASE is the last release.
BASE ?= 877804336
ROUNDS ?= 10
BUSY ?= 2
TESTS ?=
ARGS ?=
export HELM ?= helm

# The tests start more than a thousand Python processes. With this variable set, each would compile all modules anew.
unexport PYTHONDONTWRITEBYTECODE

.DEFAULT_GOAL := help
.PHONY: help install venv demo up quick quick-tests test test-all test-slow test-long durations flakes test-install test-site test-kubernetes docs pictures deb archive image chart node-library wheels checksums audit lint format proto soak power-cuts faults fuzz mutants bench clean

help:
	@echo "make demo                    run the demo: a cluster with sample applications, users and a simulated phone"
	@echo "make up [ARGS=...]           run a three-node cluster on this machine, in the foreground"
	@echo "make venv                    make .venv with only what the server needs"
	@echo "make install                 make .venv for development, with .venv/bin/watchword"
	@echo "make test [TESTS=PATH]       run the linters and the quick tests, or all tests at PATH; make quick is an alias"
	@echo "make test-slow               run the tests in tests/slow.txt; as root, this installs Debian packages"
	@echo "make test-all                run both"
	@echo "make test-long [TESTS=PATH]  run the scenarios that take over 10 s, and further cases of costly tests"
	@echo "make test-install            install the package on machines with a real systemd, and test it (as root)"
	@echo "make flakes [TESTS=PATH]     repeat the tests that changed since BASE=$(BASE), for ROUNDS=$(ROUNDS), beside BUSY=$(BUSY) processes;"
	@echo "                             ARGS=--only-concurrent repeats only those that start processes or threads"
	@echo "make test-site [TESTS=PATH]  run a site with default settings, as its users do (as root)"
	@echo "make test-kubernetes         run the manual's commands on a real Kubernetes (as root)"
	@echo "make test-long CONTINUE=1    leave out what has passed on this commit; also for test-install, -site and -kubernetes"
	@echo "make durations [SUITE=NAME]  show the slowest tests of test-long, or of another of these four suites"
	@echo "make docs                    build the documentation site: build/manual/index.html"
	@echo "make pictures                take the manual's pictures anew, in the demo"
	@echo "make deb                     build the packages for Debian and Ubuntu in dist/; ARGS=\"--arch arm64\" is for ARM"
	@echo "make archive                 build the archive for other systems in dist/"
	@echo "make image                   build the container image in dist/ (as root)"
	@echo "make chart                   generate kubernetes.yaml, and pack the Helm chart in dist/"
	@echo "make node-library            pack the client library for Node in dist/"
	@echo "make wheels                  build the server's and the client's wheel in dist/, with the pinned requirements"
	@echo "make checksums               write dist/SHA256SUMS"
	@echo "make audit                   check the pinned libraries against published advisories"
	@echo "make lint                    check style, types and import rules"
	@echo "make format                  format the source code"
	@echo "make proto                   generate watchword/v1 from proto/"
	@echo "make soak SOAK_SECONDS=600   run the simulation, and then histories of who may get in, with new seeds;"
	@echo "                             ARGS=\"--json FILE\" adds the simulation's figures to FILE"
	@echo "make soak SEEDS=1-16         run only these histories, four at once; ARGS=\"--results FOLDER\" keeps the results"
	@echo "make faults FAULTS_SECONDS=600   run real nodes under random network and process faults (as root)"
	@echo "make fuzz FUZZ_SECONDS=180   fuzz each parser of external input for this time (Linux, x86_64)"
	@echo "make mutants                 break one safeguard after another, and check that the tests notice"
	@echo "make power-cuts CUTS=200     cut the power of real nodes under load; ARGS=\"--seed N --json FILE\""
	@echo "make bench [ARGS=...]        run the benchmarks; results go to bench/results/"

install: .venv/.installed
.venv/.installed: requirements-dev.txt tools/install.sh
	@PYTHON="$(PYTHON)" sh tools/install.sh development

# The packages that the server needs, without those for development.
.venv/.server: requirements.txt tools/install.sh
	@PYTHON="$(PYTHON)" sh tools/install.sh server

# An environment for development is brought up to date, since it holds the server's packages, too.
venv: $(if $(wildcard .venv/.installed),.venv/.installed,.venv/.server)
	@:

up: venv
	@exec .venv/bin/watchword up $(ARGS)

# It has its own folder and ports, so it can run beside `make up`. An existing demo keeps its ports.
demo:
	@$(MAKE) --no-print-directory up ARGS="--web --phones --dir .watchword-demo $(if $(wildcard .watchword-demo/*),,--port 7500) $(ARGS)"

# The types are checked beside the tests.
LINT_AND_QUICK_TESTS = $(MAKE) --no-print-directory -j 2 lint quick-tests

ifeq ($(strip $(TESTS)),)
test: install
	+@$(LINT_AND_QUICK_TESTS)
	@echo
	@echo "The linters and the quick tests have passed. These commands run the others:"
	@echo "  make test-all    also the slow tests, and those with Samba, Chromium and other"
	@echo "                   real programs, which it installs if you are root"
	@echo "  make test-long   the scenarios that take over 10 s each"
	@echo "  make help        lists the tests of installed sites, faults and fuzzing"
else
test: install
	.venv/bin/python -m pytest -q -p tests.side_by_side --copies $(COPIES) $(TESTS)
endif

quick: test

quick-tests:
	.venv/bin/python -m tests.run --copies $(COPIES) -p tests.parts --part quick tests

test-slow: install
	@.venv/bin/python -m tests.support.debian_packages
	.venv/bin/python -m tests.run --copies $(COPIES) -p tests.parts --part slow tests

test-all: install
	+@$(LINT_AND_QUICK_TESTS)
	@$(MAKE) --no-print-directory test-slow

flakes: install
	.venv/bin/python -m tests.run --copies $(COPIES) -o console_output_style=classic -p tests.flakes \
		--base $(BASE) --rounds $(ROUNDS) --busy $(BUSY) $(ARGS) $(or $(strip $(TESTS)),tests)

# Each long suite writes its results to a folder with its name. With `exec`, a SIGTERM to make reaches the tests.
RECORDED = -p tests.results --results=$(RESULTS)/$@ $(if $(filter 1,$(CONTINUE)),--continue) $(ARGS)
# The tests of a file share their machines, and build on each other.
ON_MACHINES = exec .venv/bin/python -m pytest -v -s --whole-files $(RECORDED)

test-long: install
	@.venv/bin/python -m tests.support.debian_packages
	exec .venv/bin/python -m tests.run --copies $(COPIES) --timed-copies $(TIMED_COPIES) \
		-m long $(RECORDED) $(or $(strip $(TESTS)),tests)

test-install: install
	$(ON_MACHINES) --timeout 1800 $(or $(strip $(TESTS)),tests/install)

test-site: install
	$(ON_MACHINES) --timeout 3600 $(or $(strip $(TESTS)),tests/install/site)

test-kubernetes: install
	$(ON_MACHINES) --timeout 3600 $(or $(strip $(TESTS)),tests/install/kubernetes)

durations: install
	@.venv/bin/python -m tests.results $(RESULTS)/$(SUITE)

docs: install
	NO_MKDOCS_2_WARNING=1 .venv/bin/python -m mkdocs build

pictures: install
	.venv/bin/python -m tests.pictures

deb: install
	.venv/bin/python packaging/builder deb $(ARGS)

archive: install
	.venv/bin/python packaging/builder archive $(ARGS)

image: install
	.venv/bin/python packaging/builder image $(ARGS)

# Helm needs a semantic version, such as 1.2.0-dev0 for 1.2.0.dev0.
chart: VERSION = $(shell sed -En 's/^__version__ = "(.*)"/\1/p' watchword/version.py | sed -E 's/\.?([a-z])/-\1/')
chart:
	manifest=$$(sh packaging/containers/manifest.sh) && printf '%s\n' "$$manifest" >packaging/containers/kubernetes.yaml
	$(HELM) package packaging/containers/chart --destination dist --version $(VERSION) --app-version $(VERSION)

node-library:
	mkdir -p dist
	npm pack ./clients/node --pack-destination dist

wheels: install
	.venv/bin/python -P -m pip wheel --quiet --no-index --no-deps --no-build-isolation --wheel-dir dist . ./watchword
	rm -rf build/lib *.egg-info watchword/build watchword/*.egg-info
	cp requirements.txt dist/

checksums:
	cd dist && rm -f SHA256SUMS && sha256sum -- * >SHA256SUMS

audit: install
	.venv/bin/python -P packaging/audit.py requirements.txt requirements-dev.txt $(ARGS)

lint: install
	.venv/bin/ruff check
	.venv/bin/ruff format --check
	.venv/bin/mypy
	.venv/bin/lint-imports

format: install
	.venv/bin/ruff check --fix-only
	.venv/bin/ruff format

proto: install
	.venv/bin/python -m tools.generate_proto

soak: install
ifdef SEEDS
	.venv/bin/python -m tests.admission.run --seeds $(SEEDS) --jobs 4 --changes 10 $(ARGS)
else
	.venv/bin/python -m tests.simulation.soak --seconds $(SOAK_SECONDS) $(ARGS)
	.venv/bin/python -m tests.admission.run --seconds $(SOAK_SECONDS)
endif

faults: install
	.venv/bin/python -m tests.faults.run --seconds $(FAULTS_SECONDS) $(ARGS)

fuzz: install
	nice .venv/bin/python -m tests.fuzz --target all --seconds $(FUZZ_SECONDS) $(ARGS)

mutants: install
	.venv/bin/python -m tests.mutants $(ARGS)

power-cuts: install
	.venv/bin/python -m tests.faults.power_cuts --cuts $(CUTS) $(ARGS)

bench: install
	.venv/bin/python -m bench $(ARGS)

clean:
	rm -rf .venv build dist *.egg-info watchword/build watchword/*.egg-info .mypy_cache .pytest_cache .ruff_cache .import_linter_cache .hypothesis
