# shellcheck shell=bash
storage=${downloads:?}/gcp-storage-emulator-2026.7.19
export NEAP_GCP_STORAGE=$storage/bin/gcp-storage-emulator
from_pypi "$storage" "gcp-storage-emulator==${storage##*-}"
