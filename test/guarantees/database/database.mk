# What only the long form of the database tests needs. The top-level Makefile includes this file.

setup-long: setup-mysql $(CACHE)/integrations/ready

setup-mysql: $(CACHE)/mysql/8.4/ready $(CACHE)/mysql/9/ready ## Set-up: install MySQL 8.4 and 9 from conda-forge; needs micromamba

$(CACHE)/mysql/%/ready:
	rm -rf $(@D)
	micromamba create -q -y -p $(abspath $(@D)) -c conda-forge 'mysql-server=$*'
	touch $@

# These have a folder of their own, because the instrumentation needs another OpenTelemetry than the other tests.
$(CACHE)/integrations/ready: test/guarantees/database/integrations.txt | $(PROTON)/ready
	rm -rf $(@D)
	$(PROTON)/bin/python -m pip install -q --disable-pip-version-check --no-compile --no-deps --target $(@D) -r $<
	touch $@
