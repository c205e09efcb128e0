# Installs the packages of tests/load/frameworks. Sourced after tests/suites/lib.sh.
# shellcheck shell=bash disable=SC2154  # lib.sh sets the variables
# shellcheck source=tests/servers/install.sh
. "$neap_root/tests/servers/install.sh"

frameworks=$neap_root/tests/load/real_frameworks
python_frameworks=$downloads/python-frameworks-$(cksum <"$frameworks/requirements.txt" | cut -d' ' -f1)

# All that the brief run in CI needs.
install_python_frameworks() {
  from_debian redis-server:redis-server ip:iproute2 && from_pypi "$python_frameworks" --requirement "$frameworks/requirements.txt"
}

install_other_frameworks() {
  from_debian sidekiq:ruby-sidekiq && need_go &&
    node_packages node-frameworks bullmq@6.9.14 ioredis@6.2.0 express@5.3.0 express-prom-bundle@8.0.0 prom-client@15.1.3 &&
    CGO_ENABLED=0 go build -C "$frameworks/apps/go_server" -buildvcs=false -o "$downloads/go-frameworks/go_server" . &&
    export PATH=$downloads/go-frameworks:$PATH
}
