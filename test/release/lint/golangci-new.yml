# Rules for new Go lines only. lint.sh passes --new-from-rev; ../../../.golangci.yml applies to all lines.
version: "2"
run:
  relative-path-mode: gitroot
linters:
  default: none
  enable: [errcheck, lll]
  settings:
    lll:
      line-length: 120 # a tab counts as one column
    errcheck:
      exclude-functions: [fmt.Fprint, fmt.Fprintf, fmt.Fprintln]
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
  uniq-by-line: false
