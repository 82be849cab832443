# The web console's tests and tools. The top-level Makefile includes this file.
CONSOLE_TOOLS := $(CACHE)/console

setup-tests: $(CONSOLE_TOOLS)/ready setup-browser
setup-lint: $(CONSOLE_TOOLS)/ready

$(CONSOLE_TOOLS)/ready: test/operations/console/package.json | $(RHEA)/ready
	mkdir -p $(CONSOLE_TOOLS) && cp $< $(CONSOLE_TOOLS)/
	npm install --prefix "$$(realpath $(CONSOLE_TOOLS))" --silent --no-audit --no-fund
	touch $@

setup-browser: ## Set-up: install Chromium's headless shell and the typeface of the screenshots
	@command -v "$${CHROMIUM:-chromium-headless-shell}" >/dev/null || $(APT) install chromium-headless-shell fonts-inter

generate-screenshots: $(CONSOLE_TOOLS)/ready setup-browser ## Documentation: renew docs/images, and save every console page in .cache/screenshots
	cd test && ONCEMQ_SCREENSHOTS=$(abspath $(CACHE)/screenshots) $(GO) test -count=1 -run Screenshots ./operations/console
	cp $(addprefix $(CACHE)/screenshots/,demo-light.png overview-light.png trace-light.png) docs/images/

bench-console: $(CONSOLE_TOOLS)/ready setup-browser ## Benchmarks: time the console with 10,000 queues, a million messages and one of 20 MB
	cd test && $(GO) test -run '^$$' -bench Console -benchtime 1x ./operations/console
