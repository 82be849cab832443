# Checks that the README's quick start works on a new machine. The top-level Makefile includes this file.

test-new-machine: ## Release: run "make demo" and "make test" in a new clone of HEAD, with an empty home; KEEP=1 keeps both
	test/release/newmachine/run.sh host

test-new-machine-debian: ## Release: the same in a minimal Debian, from DEBIAN_MIRROR if it is set; needs root
	test/release/newmachine/run.sh debian
