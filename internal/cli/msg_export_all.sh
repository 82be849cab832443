#!/bin/sh
# Loads this directory into a new cluster: that of $ONCEMQ_CONTEXT, or else of the selected context.
# The arguments go to each "oncemq msg import".
#
# Run it once. If an import stops, finish it as its output says; any other step can be repeated. Then delete the
# lines from "require_empty" at the start of the steps up to that step, and run the rest.
set -eu

require_empty() {
  for kind in queue topic; do
    used=$(oncemq "$kind" ls --where 'depth>0' -o name)
    if [ -n "$used" ]; then
      echo "this cluster has messages already, so nothing was imported: $used" >&2
      exit 1
    fi
  done
}

# id_of TOPIC NAME USER CONDITION prints the ID of a subscription whose name is not unique.
id_of() {
  oncemq sub ls --where "topic=$1" --where "name=$2" --where "user=$3" --where "$4" -o json |
    sed -n 's/.*"id":"\([0-9a-f]*\)".*/\1/p'
}

remove_if_empty() {
  if [ "$(oncemq msg count "$1")" = 0 ]; then
    oncemq queue rm --yes "$1"
  else
    echo "warning: the queue $1 keeps messages that its subscription did not take" >&2
  fi
}
