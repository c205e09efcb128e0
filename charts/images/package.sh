# The steps of charts/release that write the files of a release. Sourced by it.
# shellcheck shell=bash disable=SC2034,SC2154  # the variables are those of charts/release

# Equal files give equal archives, and so equal digests: pods restart only if their program has changed.
reproducible_tar() { tar --create --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner --format=gnu "$@"; }
# The tests package large debug programs, and name a faster program with gzip's options.
compress() { "${NEAP_GZIP:-gzip}" --no-name --stdout; }

# crane edits images only in a registry, so one runs on loopback until the script ends. Sets $staging to its address.
# Every user of this machine can write to it, so images are read from it only by digest.
start_staging_registry() {
  local port
  mkdir "$work/blobs"
  : >"$work/registry.log"
  crane registry serve --address 127.0.0.1:0 --disk "$work/blobs" 2>"$work/registry.log" &
  staging_pid=$!
  for _ in {1..300}; do
    port=$(sed -n 's/.*serving on port \([0-9]*\)$/\1/p' "$work/registry.log")
    [[ -z $port ]] || break
    sleep 0.1
  done
  [[ -n $port ]] || die "'crane registry serve' did not start on 127.0.0.1" "$(<"$work/registry.log")"
  staging=127.0.0.1:$port
}

# package_image PROGRAM ARCHITECTURE: puts the image into the staging registry, and into an archive for local clusters.
package_image() {
  local program=$1 architecture=$2 label=org.opencontainers.image
  # crane would compress a plain archive twice: for its digest, and to upload it.
  reproducible_tar --directory "$work/contents/$program-$architecture" . | compress >"$work/layer.tar.gz"
  run crane append --oci-empty-base --new_layer "$work/layer.tar.gz" --new_tag "$staging/$program"
  run crane mutate "$(pushed)" --tag "$staging/$program" --set-platform "linux/$architecture" --entrypoint /program \
    --user 65532:65532 --label "$label.title=$program,$label.version=$version,$label.revision=$commit,$label.licenses=Apache-2.0"
  manifests+=("$(pushed)")
  run crane mutate "${manifests[-1]}" --tag "localhost/$program:$version" --output "$(image_archive "$program" "$architecture")"
}
# Prints the reference with digest that the last call of crane has printed.
pushed() { grep -E '^[^ ]+@sha256:' "$work/output"; }
image_archive() { echo "$out/$1-$version-linux-$2.image.tar"; }

# package_images PROGRAM: packages its image for each architecture, and joins them in an index.
package_images() {
  local architecture index manifests=()
  for architecture in "${architectures[@]}"; do package_image "$1" "$architecture"; done
  run crane index append --tag "$staging/$1" "${manifests[@]/#/--manifest=}"
  index=$(pushed)
  digests[$1]=${index#*@}
}

package_command() {
  local name=neap-$version-linux-$1
  mkdir "$work/$name"
  mv "$work/contents/neap-$1/program" "$work/$name/neap"
  ln -s neap "$work/$name/kubectl-neap"
  install -m 0644 "$checkout/LICENSE" "$checkout/README.md" "$work/$name/"
  reproducible_tar --directory "$work" "$name" | compress >"$out/$name.tar.gz"
}

# The chart's defaults name the place of the images. In a registry they are pinned by digest, so that a new build of the same
# version replaces the pods, and a rollback gets the former build.
package_chart() {
  local values=$work/neap/values.yaml place=${registry:-${cluster:+localhost}} program image rendered
  cp -r "$checkout/charts/neap" "$work/neap"
  [[ -z $place ]] || sed -i "/^image:/,/^\$/ s|^  registry:.*|  registry: \"$place\"|" "$values"
  [[ -z $runbook ]] || sed -i "s|^  runbookUrl:.*|  runbookUrl: \"$runbook\"|" "$values"
  for program in "${PROGRAMS[@]}"; do
    [[ -z $registry ]] || sed -i "/^    repository: $program\$/,/digest:/ s|digest:.*|digest: ${digests[$program]}|" "$values"
  done
  printf 'annotations:\n  org.opencontainers.image.revision: "%s"\n' "$commit" >>"$work/neap/Chart.yaml"
  run helm package "$work/neap" --version "$version" --app-version "$version" --destination "$out"
  [[ -n $place ]] || return 0
  rendered=$(helm template neap "$out/neap-$version.tgz" --kube-version 1.30.0 --api-versions batch/v1/Job \
    --set interceptor.enabled=true,uninstall.cleanup=true)
  for program in "${PROGRAMS[@]}"; do
    image=$place/$program:$version
    [[ -z $registry ]] || image=$place/$program@${digests[$program]}
    [[ $rendered == *"$image"* ]] || die "the packaged chart does not name $image" "charts/images/package.sh has to follow the layout of values.yaml."
  done
}

# The SBOM lists the libraries of the images, and those crates of Cargo.lock that go into the programs.
package_sbom() {
  local architecture targets=()
  for architecture in "${architectures[@]}"; do targets+=("--target=$(cpu_of "$architecture")-unknown-linux-gnu"); done
  (cd "$checkout" && cargo tree --quiet --locked --edges normal --prefix none "${targets[@]}" "${PROGRAMS[@]/#/--package=}") >"$work/crates"
  awk 'NR == FNR { used["\"" $1 "\" \"" substr($2, 2) "\""]; next } FNR == 1 || ($4 " " $7) in used { print $0 "\n" }' \
    "$work/crates" RS= "$checkout/Cargo.lock" >"$work/contents/Cargo.lock"
  install -D /etc/os-release "$work/contents/etc/os-release"
  run env SYFT_CHECK_FOR_APP_UPDATE=false syft scan "dir:$work/contents" --source-name neap --source-version "$version" \
    --exclude './*/program' \
    --override-default-catalogers dpkg-db-cataloger,rust-cargo-lock-cataloger --output "spdx-json=$out/neap-$version.spdx.json"
}

package_checksums() { (cd "$out" && sha256sum neap-* >SHA256SUMS); }
