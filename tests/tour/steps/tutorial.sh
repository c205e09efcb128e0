# The commands of docs/start/tutorial.md, word for word, and what the page says about their results.
# shellcheck shell=bash disable=SC2034,SC2154  # the suite and run_step share the variables

# A bed pulls nothing. So this machine's Redis gets the name of the page's image.
load_redis_image() {
  "$bed_tools/image" "$BED/redis.tar" docker.io/library/redis:7 /redis-server \
    "/redis-server=$(realpath "$(command -v redis-server)")" "$(command -v redis-cli)" &&
    "$bed_tools/load" "$bed_name" "$BED/redis.tar"
}

# type_block NUMBER: runs that block of commands, and keeps its output.
type_block() {
  local block
  block=$(awk -v wanted="$1" '/^```/ { inside = /sh$/ && ++seen == wanted; next } inside' "$neap_root/docs/start/tutorial.md")
  [ -n "$block" ] && as_user "PATH=\$PATH:$(dirname "$neap"); $block" | tee "$BED/tutorial.out"
}
# Prints the output of the last block, from which the page quotes.
show_output() { cat "$BED/tutorial.out"; }
block_prints() { type_block "$1" && grep -qE -- "$2" "$BED/tutorial.out"; }
leader_name() { run_neap status -o json | jq -er .leader.name; }
leader_is_not() { local name && name=$(leader_name) && [ -n "$1" ] && [ -n "$name" ] && [ "$name" != "$1" ]; }

step_tutorial() {
  local first
  ns=tutorial
  check "this step knows all blocks of the page" test "$(grep -c '^```sh' "$neap_root/docs/start/tutorial.md")" -eq 9
  check "the image of Redis is loaded" load_redis_image || return
  check "a queue and a worker are created" type_block 1 || return
  check "with a ScaledObject and no message, there is no worker" block_prints 2 '^worker .* 0 +5 +0 ' || return
  check "messages start five workers, and neap explain says why" block_prints 3 'redis' || return
  soon leader_name >/dev/null && first=$(leader_name)
  check "the leader's pod is deleted" type_block 4 || return
  show_output
  check "another coordinator leads" leader_is_not "$first"
  check "it scales to zero, and knows the changes of the first" block_prints 5 ' 0 -> [1-5]' || return
  show_output
  check "the workers get large" type_block 6 || return
  check "a CapacityPolicy is created, and messages start five workers" type_block 7 || return
  check "neap pressure shows pods without a node" soon block_prints 8 '^tutorial +workers +[^ ]+ +5 +[0-9]+ +[345] .* [1-9][0-9]*$'
  show_output
  check "everything is removed" type_block 9
}
