# The manual as a web site. The top-level Makefile includes this file.
SITE       ?= $(CACHE)/site
SITE_TOOLS := $(CACHE)/site-tools

docs: $(SITE_TOOLS)/ready ## Documentation: build the manual as a site with search in SITE; needs Python 3.11 and npm, which it installs as root
	SITE_ASSETS="$(abspath $(SITE_TOOLS))/assets" $(SITE_TOOLS)/bin/python -m mkdocs build \
		-f packaging/site/mkdocs.yml -d "$(abspath $(SITE))"
	@echo "Open file://$(abspath $(SITE))/index.html"

# The theme would fetch the scripts for diagrams and for search from a CDN, so the site gets its own copies.
$(SITE_TOOLS)/ready: packaging/site/requirements.txt packaging/site/package.json | setup-python setup-node
	python3 -m venv "$$(realpath $(SITE_TOOLS))"
	$(SITE_TOOLS)/bin/python -m pip install -q --disable-pip-version-check --no-compile -r $<
	cp packaging/site/package.json $(SITE_TOOLS)/
	npm install --prefix "$$(realpath $(SITE_TOOLS))" --silent --no-audit --no-fund --ignore-scripts
	mkdir -p $(SITE_TOOLS)/assets
	cp $(SITE_TOOLS)/node_modules/@mermaid-js/tiny/dist/mermaid.tiny.js $(SITE_TOOLS)/assets/mermaid.js
	cp $(SITE_TOOLS)/node_modules/iframe-worker/shim/index.js $(SITE_TOOLS)/assets/iframe-worker.js
	touch $@
