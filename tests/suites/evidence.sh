# Checks of both the status and the output of a command. "! COMMAND" and "! COMMAND | grep" also pass if it is broken.
# shellcheck shell=bash

# fails_with PATTERN COMMAND...: succeeds if the command fails, and its output or errors match the extended pattern.
fails_with() {
  local output
  if output=$("${@:2}" 2>&1); then
    printf 'expected a failure of: %s\nfound: %s\n' "${*:2}" "$output"
    return 1
  fi
  grep -qE -- "$1" <<<"$output" || { printf 'expected: %s\nfound: %s\n' "$1" "$output"; return 1; }
}

# succeeds_with PATTERN COMMAND...: succeeds if the command does, and its output matches the extended pattern.
succeeds_with() {
  local output
  output=$("${@:2}") || { printf 'failed: %s\n%s\n' "${*:2}" "$output"; return 1; }
  grep -qE -- "$1" <<<"$output" || { printf 'expected: %s\nfound: %s\n' "$1" "$output"; return 1; }
}

# succeeds_without PATTERN COMMAND...: succeeds if the command does, and no line of its output matches the extended
# pattern. With "." the output must be empty.
succeeds_without() {
  local output
  output=$("${@:2}") || { printf 'failed: %s\n%s\n' "${*:2}" "$output"; return 1; }
  finds_nothing -E -- "$1" <<<"$output"
}

# finds_nothing GREP ARGUMENT...: succeeds if grep reads all its files and finds no match.
finds_nothing() {
  local status=0
  grep "$@" || status=$?
  [ "$status" -eq 1 ]
}
