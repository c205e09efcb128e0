# shellcheck shell=bash
tds=${downloads:?}/mssql-mock-tds-0.3.0
export NEAP_MOCK_TDS=$tds/bin/mssql-mock-tds
# It needs OpenSSL, which the workspace forbids.
need_packages pkg-config:pkg-config libssl-dev:libssl-dev
install_once "$tds" env -u CARGO_TARGET_DIR -u RUSTC_WORKSPACE_WRAPPER \
  cargo install --quiet --debug --locked --root "$tds" "mssql-mock-tds@${tds##*-}"
