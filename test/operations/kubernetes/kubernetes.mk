# Runs the Helm chart on a real Kubernetes. The top-level Makefile includes this file.
SCENARIO ?= .
KEEP     ?=
PARALLEL ?= 3

test-kubernetes: ## Release: run the chart on a real Kubernetes under load, as root; SCENARIO=REGEXP selects, KEEP=1 keeps it running
	GO=$(GO) KEEP=$(KEEP) PARALLEL=$(PARALLEL) bash test/operations/kubernetes/run.sh '$(SCENARIO)'

stop-kubernetes: ## Release: stop the Kubernetes that KEEP=1 kept running
	bash test/operations/kubernetes/sandbox.sh stop
