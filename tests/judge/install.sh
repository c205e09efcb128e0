# Builds the real HPA controller into the cache, once for each version of its driver. Sourced after tests/build.sh.
# shellcheck shell=bash disable=SC2154  # build.sh sets the variables

# Sets real_hpa to the path of the program.
install_real_hpa() {
  local module=$neap_root/tests/judge/real-hpa folder
  folder=$tools_cache/real-hpa-$(cat "$module"/{go.mod,go.sum,*.go} | cksum | cut -d' ' -f1)
  real_hpa=$folder/real-hpa
  # With the flags of tests/bed/build, they share Go's cache. The suite vet runs go vet.
  install_once "$folder" env CGO_ENABLED=0 GOGC=400 go test -C "$module" -c -vet=off -buildvcs=false -trimpath \
    -gcflags='all=-dwarf=false -l' -ldflags '-s -w' -o "$real_hpa" .
}
