# The Python package's checks. The top-level Makefile includes this file.

setup-tests setup-lint: $(PROTON)/libraries

$(PROTON)/libraries: python/tests/requirements.txt $(PROTON)/ready
	$(PROTON)/bin/python -m pip install -q --disable-pip-version-check --no-compile -r $<
	touch $@

setup-long: $(PROTON)/drivers

$(PROTON)/drivers: test/guarantees/database/requirements.txt $(PROTON)/libraries
	@command -v mariadb_config >/dev/null && command -v pkg-config >/dev/null || $(APT) install libmariadb-dev pkg-config
	$(PROTON)/bin/python -m pip install -q --disable-pip-version-check --no-compile -r $<
	touch $@

test-python: setup-long ## Tests of one subject: run all tests of the Python package in their long form, with ONCEMQ_PYTHON if it is set
	$(LONG_TEST) -v ./clients/python
	$(LONG_TEST) -v ./guarantees/database -run Python
	$(LONG_TEST) -v ./guarantees/workers -run 'Promises/(python|asyncio)'

$(PEERS)/rabbit:
	$(MAKE) $(PEERS)/versions

bench-python: build $(PROTON)/libraries | $(PEERS)/rabbit ## Benchmarks: compare the Python package with pika, into docs/reference/costs.md; needs root
	ONCEMQ=$(CURDIR)/bin/oncemq PYTHONPATH=python unshare --net --pid --mount-proc --kill-child sh -c \
		'ip link set lo up && exec $(PROTON)/bin/python test/clients/python/compare.py $(PEERS)/rabbit --page docs/reference/costs.md'

bench-python-memory: build ## Benchmarks: check that a Python client's memory stays level over 100,000 calls
	ONCEMQ=$(CURDIR)/bin/oncemq PYTHONPATH=python python3 test/clients/python/memory.py
