package: main
output: generated.go
generate:
  models: true
  client: true
output-options:
  # Message and Slice describe lines of a stream, so no operation refers to them.
  skip-prune: true
